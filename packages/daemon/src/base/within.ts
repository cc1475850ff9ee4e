/** Waits for a promise, `milliseconds` at most: undefined then. Its rejection is the caller's. No timer stays. */
export async function within<T>(
  promise: Promise<T> | undefined,
  milliseconds: number,
): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), milliseconds);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}
