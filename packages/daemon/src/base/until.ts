const POLL_MS = 1;

/** Waits for a condition, `milliseconds` at most. Whether it holds. */
export async function until(isSo: () => boolean, milliseconds: number, pollMs = POLL_MS): Promise<boolean> {
  const end = performance.now() + milliseconds;
  while (!isSo()) {
    if (performance.now() >= end) return false;
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
  return true;
}
