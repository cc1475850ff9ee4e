/** Makes the sleeps of `node:timers/promises` follow `vi.useFakeTimers`, which replaces only the global timers. */

import timers from 'node:timers/promises';

const REAL = Symbol.for('dmlog.realSleep');
timers[REAL] ??= timers.setTimeout;

timers.setTimeout = (milliseconds, value, options = {}) => {
  if (!('clock' in setTimeout)) return timers[REAL](milliseconds, value, options);
  return new Promise((resolve, reject) => {
    const { signal } = options;
    signal?.throwIfAborted();
    const timer = setTimeout(resolve, milliseconds, value);
    const abort = () => {
      clearTimeout(timer);
      reject(signal.reason);
    };
    signal?.addEventListener('abort', abort, { once: true });
  });
};
