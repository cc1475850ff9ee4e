export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  return ((sorted[(sorted.length - 1) >> 1] as number) + (sorted[sorted.length >> 1] as number)) / 2;
}

/**
 * The two values between which the true median lies with 95 % confidence, whatever their distribution. Null
 * for fewer than six values, which are too few for that.
 */
export function medianInterval(values: readonly number[]): [low: number, high: number] | null {
  const sorted = [...values].sort((a, b) => a - b);
  const count = sorted.length;
  // Each value lies below the true median with a chance of one half, so the number of such values is binomial.
  let below = 0;
  for (let chance = 0.5 ** count, sum = chance; sum <= 0.025 && below < count / 2; sum += chance) {
    below++;
    chance *= (count - below + 1) / below;
  }
  return below === 0 ? null : [sorted[below - 1] as number, sorted[count - below] as number];
}
