/**
 * Random numbers that a seed repeats (mulberry32): uniform in [0, 1). Good enough for moments and places,
 * nothing else.
 */
export function seededRandom(seed: number): () => number {
  let state = seed >>> 0;
  return () => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32;
  };
}

/** A whole number from `from` to below `to`. */
export function between(random: () => number, from: number, to: number): number {
  return from + Math.floor(random() * (to - from));
}

export function shuffled<T>(random: () => number, all: readonly T[]): T[] {
  const drawn = all.map((item) => ({ item, lot: random() }));
  return drawn.sort((x, y) => x.lot - y.lot).map(({ item }) => item);
}
