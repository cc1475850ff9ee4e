const AGAIN_MS = 2000;

/** Repeats `attempt` until it succeeds, or is not wanted any more. */
export async function insist(attempt: () => Promise<boolean>, isWanted: () => boolean): Promise<void> {
  while (isWanted() && !(await attempt()))
    await new Promise((resolve) => setTimeout(resolve, AGAIN_MS).unref());
}
