import { waitUntil } from '@dmlog/base';
import type { LogRegistry } from '@dmlog/log';
import { poolIsBusy } from '../base/end-process.js';
import type { Served } from '../requests/served.js';

/**
 * How long a hand-over or a stop waits for a leg flush before giving up. A leg reports lost writes only once,
 * to the process that asked. The next daemon would have to compare the legs.
 */
const LEGS_MS_MAX = 3000;

/** Whether any log writes to its log device. */
export function isWriting(logs: LogRegistry<Served>): boolean {
  return some(logs, ({ writing }) => writing ?? poolIsBusy());
}

/** Whether any log waits for a flush of its legs. */
export function isFlushing(logs: LogRegistry<Served>): boolean {
  return some(logs, ({ flushing }) => flushing === true);
}

export function holdCopies(logs: LogRegistry<Served>, isHeld: boolean): void {
  for (const [, served] of logs.entries()) served.copier?.hold(isHeld);
}

/**
 * Holds the copies, and waits until no log has a flush or a copy of its legs under way. Resolves with false
 * if that takes longer than {@link LEGS_MS_MAX}.
 */
export function drainLegIo(logs: LogRegistry<Served>): Promise<boolean> {
  holdCopies(logs, true);
  return waitUntil(
    () => !isFlushing(logs) && !some(logs, ({ copier }) => copier?.isBusy === true),
    LEGS_MS_MAX,
  );
}

function some(logs: LogRegistry<Served>, isSo: (served: Served) => boolean): boolean {
  for (const [, served] of logs.entries()) if (isSo(served)) return true;
  return false;
}
