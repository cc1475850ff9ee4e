/** The copies of a mirror's log cannot be read or written; the message says why. */
export class CopiesError extends Error {
  override readonly name = 'CopiesError';
  readonly code = 'ERR_LOG_COPIES';
}

/** The first failure among these results, or null. */
export function errorOf(results: readonly PromiseSettledResult<unknown>[]): Error | null {
  return (results.find((result) => result.status === 'rejected')?.reason as Error | undefined) ?? null;
}

/** Like `Promise.all`, but no I/O is under way when it rejects. */
export async function allEnded(transfers: readonly Promise<unknown>[]): Promise<void> {
  const error = errorOf(await Promise.allSettled(transfers));
  if (error !== null) throw error;
}
