// The default export, because tests and the simulator put their clock into that object.
import timers from 'node:timers/promises';

/**
 * Resolves after the time, or early and without an error when `signal` aborts.
 *
 * With `ref: false` the wait does not keep the process alive.
 */
export function sleep(
  milliseconds: number,
  options: { readonly signal?: AbortSignal; readonly ref?: boolean } = {},
): Promise<void> {
  const waiting = timers.setTimeout(milliseconds, undefined, options);
  return options.signal === undefined ? waiting : waiting.catch(() => {});
}

/**
 * Waits for a promise, `milliseconds` at most: undefined then. A rejection is passed on. No timer is left
 * running.
 */
export async function withTimeout<T>(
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

/**
 * {@link withTimeout} for calls that keep a thread while they hang. While a call is overdue, no other with its key
 * begins: the result is undefined at once.
 */
export function timeoutsByKey(
  milliseconds: number,
): <T>(key: string, call: () => Promise<T>) => Promise<T | undefined> {
  const overdue = new Map<string, Promise<unknown>>();
  return async (key, call) => {
    if (overdue.has(key)) return undefined;
    const running = call().then((value) => ({ value }));
    const ended = await withTimeout(running, milliseconds);
    if (ended !== undefined) return ended.value;
    const all: Promise<unknown> = Promise.allSettled([running, overdue.get(key)]).then(
      () => overdue.get(key) === all && overdue.delete(key),
    );
    overdue.set(key, all);
    return undefined;
  };
}

/** The pause between two polls, by what is waiting. */
export const POLL_MS = {
  /** All requests of the kernel, as in an upgrade. */
  requests: 1,
  /** The I/O of one mirror. */
  io: 2,
  /** A reload that needs a lock. */
  lock: 10,
  /** A step of a start or a reload. */
  step: 20,
  /** An operator's command. */
  command: 50,
  /** A node, for other nodes. */
  peer: 100,
  /** A command whose probe costs a request or a process. */
  probe: 200,
  /** A failover, which should take less than a second; or a command that shows progress. */
  progress: 500,
  /** Nothing: a healthy mirror is watched. */
  idle: 2000,
  /** Nothing, and the probe may take seconds or wear a disk. */
  costly: 10_000,
} as const;

/** Waits for a condition, `milliseconds` at most. Returns whether it holds. */
export async function waitUntil(
  condition: () => boolean,
  milliseconds: number,
  pollMs: number = POLL_MS.requests,
): Promise<boolean> {
  const end = performance.now() + milliseconds;
  while (!condition()) {
    if (performance.now() >= end) return false;
    await sleep(pollMs);
  }
  return true;
}

/**
 * Calls `probe` until it has a result. Undefined: it had none when the time was over, or `signal` aborted.
 */
export async function pollFor<T>(
  probe: () => Promise<T | undefined> | T | undefined,
  milliseconds: number,
  { pollMs = POLL_MS.probe, signal }: { readonly pollMs?: number; readonly signal?: AbortSignal } = {},
): Promise<T | undefined> {
  for (const end = performance.now() + milliseconds; ; await sleep(pollMs, signal && { signal })) {
    const result = await probe();
    if (result !== undefined || performance.now() >= end || signal?.aborted === true) return result;
  }
}

/** Repeats `attempt` while it fails with a transient error. Rejects with its last error when the time is over. */
export async function retryOn<T>(
  isTransient: (error: unknown) => boolean,
  attempt: () => Promise<T>,
  milliseconds: number,
  polling?: Parameters<typeof pollFor>[2],
): Promise<T> {
  let last: unknown;
  const probe = () =>
    attempt().then(
      (value) => ({ value }),
      (error: unknown) => {
        if (!isTransient(error)) throw error;
        last = error;
        return undefined;
      },
    );
  const done = await pollFor(probe, milliseconds, polling);
  if (done === undefined) throw last;
  return done.value;
}

/**
 * Returns a function that runs tasks one at a time, in their order. A task that fails stops no other.
 * With `isUrgent`, an idle queue begins the task before it returns. Such a task must be an async function, and queue
 * no other before its first `await`.
 */
export function serialQueue(): <T>(task: () => Promise<T>, isUrgent?: boolean) => Promise<T> {
  let last: Promise<unknown> = Promise.resolve();
  let length = 0;
  const ended = (): number => length--;
  return (task, isUrgent = false) => {
    const result = length++ === 0 && isUrgent ? task() : last.then(task);
    last = result.then(ended, ended);
    return result;
  };
}

const RETRY_MS = 2000;

/** Repeats `attempt` until it succeeds, or is not wanted any more. */
export async function retry(attempt: () => Promise<boolean>, isWanted: () => boolean): Promise<void> {
  while (isWanted() && !(await attempt())) await sleep(RETRY_MS, { ref: false });
}

/** So many calls may use the thread pool without filling it. */
const CONCURRENCY_MAX = 16;

/** Does `work` for each item, at most `CONCURRENCY_MAX` at a time. */
export async function forEachLimited<T>(all: readonly T[], work: (one: T) => Promise<void>): Promise<void> {
  const left = [...all];
  const workers = Array.from({ length: CONCURRENCY_MAX }, async () => {
    for (let next = left.shift(); next !== undefined; next = left.shift()) await work(next);
  });
  await Promise.all(workers);
}

/** One clock for all processes of the machine, in milliseconds (CLOCK_MONOTONIC). */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint() / 1000n) / 1000;
}
