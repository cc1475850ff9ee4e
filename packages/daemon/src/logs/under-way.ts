import type { LogRegistry } from '@dmlog/log';
import { until } from '../base/until.js';
import { poolIsBusy } from '../lifecycle/end.js';
import type { Served } from './served.js';

/**
 * How long a hand-over or a stop waits for a leg flush before giving up. A leg reports lost writes only once,
 * to the process that asked. The next daemon would take them for written.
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

/** Resolves when no log waits for a flush of its legs, with true; or with false after {@link LEGS_MS_MAX}. */
export function legsAnswer(logs: LogRegistry<Served>): Promise<boolean> {
  return until(() => !isFlushing(logs), LEGS_MS_MAX);
}

function some(logs: LogRegistry<Served>, isSo: (served: Served) => boolean): boolean {
  for (const [, served] of logs.entries()) if (isSo(served)) return true;
  return false;
}
