import { knowsRegions, missingCopiesOf, missingOf, repairsOf } from './log-facts.js';
import type { LogStatus } from './schema.js';

/** The health of a mirror, as a short text for the operator. */
export interface Condition {
  /** `bad`: the operator has to act. `busy`: the state passes by itself, or the operator asked for it. */
  readonly level: 'good' | 'busy' | 'bad';
  readonly text: string;
}

const GOOD: Condition = { level: 'good', text: 'ok' };
const bad = (text: string): Condition => ({ level: 'bad', text });
const busy = (text: string): Condition => ({ level: 'busy', text });

/**
 * The worst of what is known about a mirror.
 *
 * @param legs the kernel's letter for each leg (`AD`). Empty if the kernel was not asked; the log's own count
 *   of failures is used then.
 */
export function conditionOf(log: LogStatus, legs = ''): Condition {
  return failureOf(log, legs) ?? delayOf(log) ?? GOOD;
}

function failureOf(log: LogStatus, legs: string): Condition | null {
  const { cluster, needsTable } = log;
  if (cluster?.legTrouble != null) return bad('I/O waits');
  if (missingOf(log).length > 0) return bad('leg missing');
  const failed = [...legs].filter((letter) => letter !== 'A').length;
  if (failed > 1) return bad(`${failed} legs failed`);
  if (failed === 1 || (legs === '' && log.legFailures > 0)) return bad('leg failed');
  if (cluster?.logOutage?.state === 'memory') return bad('log missing');
  if (cluster?.logOutage?.state === 'held') return bad('log failed');
  if (log.deviceStatus === 'D' || log.deviceStatus === 'F') return bad('log failed');
  if (log.failedLog !== undefined) return bad('log missing');
  if (cluster !== undefined && cluster.refusal !== null) return bad('refused');
  if (cluster !== undefined && !cluster.quorate) return bad('no quorum');
  if ((cluster?.unfenced?.length ?? 0) > 0) return bad('not fenced');
  // After a reconnect the daemon reloads the table by itself.
  if ((needsTable ?? 'reconnected') !== 'reconnected') return bad('in doubt');
  if (log.reads?.failure !== undefined) return bad('I/O waits');
  if (log.lostBlocks !== undefined || repairsOf(log).some(({ lostSectors }) => lostSectors > 0))
    return bad('sectors lost');
  if (missingCopiesOf(log).length > 0) return bad('log copy missing');
  const [fault] = log.deviceFaults ?? [];
  return fault === undefined ? null : bad(`${fault.role} ${fault.kind}`);
}

function delayOf(log: LogStatus): Condition | null {
  const { cluster, state } = log;
  if (state !== 'live') return busy(state === 'constructed' ? 'loaded' : state);
  if (cluster !== undefined && cluster.phase !== 'active') return busy('joining');
  if (cluster !== undefined && cluster.staleCount + cluster.givenUpCount > 0) return busy('in doubt');
  if (knowsRegions(log) && log.inSyncCount < log.regionCount) return busy('copying');
  return repairsOf(log).some(({ isRunning }) => isRunning) ? busy('repairing') : null;
}
