import { POLL_MS, sleep } from '@dmlog/base';
import {
  type Connection,
  conditionOf,
  type DeviceTrouble,
  type Display,
  type LogStatus,
} from '@dmlog/control';
import { formatInSync, knowsRegions, lostBlockTroubles, missingOf } from '@dmlog/control/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { shellQuote } from '../common/shell-line.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import {
  blocksStatus,
  legsUnknown,
  legTrouble,
  type MirrorView,
  readMirrorViews,
} from '../tables/live-mirrors.js';
import { namedLogs, requireResyncs, withoutInactive } from '../tables/named-logs.js';

/** Reading the legs' health from the kernel starts processes, and a copy may take hours. */
const POLLS_PER_LEG_CHECK = 10;
/** A failing leg stops the copy until the daemon has dropped it. The failover may take this many polls. */
const FAILOVER_POLLS = 60;

/** Legs are named by `major:minor`. */
interface Goal {
  /** A leg that `added` replaces. It may fail meanwhile. `added` must be on record as complete, which takes a flush. */
  readonly leaving?: string;
  /** A leg that was just added. Once it is complete, no missing leg is awaited. Other legs may be dropped meanwhile. */
  readonly added?: string | null;
}

/** `wait`: waits until all regions of the mirrors are in sync. Ends early if that cannot happen by itself. */
export async function waitInSync(
  connection: Connection,
  names: readonly string[],
  { timeout, ...goal }: Goal & { readonly timeout: number },
  environment: MirrorEnvironment,
): Promise<number> {
  const { dmsetup, out, signal, display = null } = environment;
  const { added = null } = goal;
  const first = (await connection.status()).status.logs;
  const chosen = names.length === 0 ? first : await namedLogs(first, names, dmsetup);
  const uuids = new Set(chosen.map(({ uuid }) => uuid));
  const until = performance.now() + timeout * 1000;
  const line = new ProgressLine(out, display);
  let stoppedPolls = 0;
  let failedPolls = 0;
  let doubtedPolls = 0;
  let lost: readonly DeviceTrouble[] = [];
  try {
    for (let poll = 0; ; poll++) {
      const all = (await connection.status()).status.logs;
      const logs = all.filter(({ uuid }) => uuids.has(uuid));
      requireAll(uuids, logs);
      const waiting = withoutInactive(logs).filter((log) => !isInSync(log, goal));
      if (poll % POLLS_PER_LEG_CHECK === 0 || waiting.length === 0) {
        const mirrors = await mirrorsOf(environment, all, uuids, waiting.length === 0);
        failedPolls = mirrors.some((mirror) => legTrouble(mirror) != null)
          ? failedPolls + POLLS_PER_LEG_CHECK
          : 0;
        // Without failover a failed leg stays, and stops the copy.
        const mayBeDropped = added !== null && failedPolls <= FAILOVER_POLLS;
        requireLegs(
          mirrors.map((mirror) => ({
            ...mirror,
            legs: mirror.legs.filter(({ device }) => !mayBeDropped || device === added),
          })),
        );
      }
      lost = logs.filter(({ state }) => state === 'live').flatMap((log) => lostBlockTroubles(log));
      if (waiting.length === 0) break;
      stoppedPolls = waiting.some(({ copyFailure }) => copyFailure !== undefined) ? stoppedPolls + 1 : 0;
      for (const log of waiting) requireAdded(log, added);
      if (added === null || stoppedPolls > FAILOVER_POLLS) requireResyncs(waiting);
      const what = waiting.map(stateOf).join('; ');
      doubtedPolls = waiting.some(needsReload) ? doubtedPolls + 1 : 0;
      if (doubtedPolls > FAILOVER_POLLS)
        throw new CommandFailure(
          ExitCode.NOT_DONE,
          `${what}: a leg may have lost writes. See dmlogctl doctor`,
        );
      if (signal.aborted) throw new CommandFailure(ExitCode.NOT_DONE, `interrupted: ${what}`);
      if (performance.now() > until)
        throw new CommandFailure(ExitCode.NOT_DONE, `after ${timeout} s: ${what}${idleAdvice(waiting)}`);
      line.show(what);
      await sleep(POLL_MS.progress, { signal });
    }
  } finally {
    line.clear();
  }
  for (const { what, advice } of lost) out(`${what}; ${advice}\n`);
  out(uuids.size === 0 ? 'no mirrors\n' : 'all regions are in sync\n');
  return ExitCode.OK;
}

const isInSync = (log: LogStatus, { leaving, added }: Goal): boolean =>
  log.state === 'live' &&
  knowsRegions(log) &&
  (isComplete(log, added) || (leaving === undefined && missingOf(log).length === 0)) &&
  conditionOf(log).text !== 'in doubt' &&
  log.inSyncCount >= log.regionCount;

/** Unless the failover reloads the table at once, only an operator does. */
const needsReload = ({ state, cluster, needsTable }: LogStatus): boolean =>
  state === 'live' && cluster === undefined && needsTable === 'lost-writes';

const isComplete = ({ legs = [] }: LogStatus, leg: Goal['added']): boolean =>
  leg != null && legs.some(({ state, deviceNumber }) => state === 'complete' && deviceNumber === leg);

/** @throws CommandFailure if the daemon has dropped the leg that was just added, or all others. */
function requireAdded(log: LogStatus, added: string | null): void {
  const { state, legs = [] } = log;
  const own = legs.filter(({ deviceNumber }) => added !== null && deviceNumber === added);
  const [leg] = own;
  if (state !== 'live' || leg === undefined) return;
  // A local mirror with one leg is never in sync.
  if (log.cluster === undefined && isComplete(log, added) && missingOf(log).length === legs.length - 1)
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${leg.name} has all data, and is the only working leg of ${nameOf(log)}: see dmlogctl status`,
    );
  if (own.some((one) => one.state !== 'missing')) return;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `the new leg ${leg.name} has failed, and ${nameOf(log)} goes on without it. Check the disk, or name another: dmlogctl leg replace ${shellQuote(nameOf(log))} <that leg> <new>`,
  );
}

const nameOf = ({ dmName, uuid }: LogStatus): string => dmName ?? uuid;

function stateOf(log: LogStatus): string {
  const { text } = conditionOf(log);
  return `${nameOf(log)}: ${formatInSync(log)} in sync${text === 'copying' ? '' : `, ${text}`}`;
}

/**
 * The kernel asks for resync work only from RESUME until all regions are in sync. Regions that fall out of
 * sync later need a reload.
 */
function idleAdvice(waiting: readonly LogStatus[]): string {
  const idle = waiting.find((log) => log.state === 'live' && log.recovering === null);
  return idle === undefined
    ? ''
    : `; if the resync does not advance: dmlogctl recover ${shellQuote(nameOf(idle))}`;
}

/**
 * While regions are copied, the log's own status is enough. `isLast`: the kernel has to confirm the result.
 */
async function mirrorsOf(
  environment: MirrorEnvironment,
  logs: readonly LogStatus[],
  uuids: ReadonlySet<string>,
  isLast: boolean,
): Promise<MirrorView[]> {
  if (uuids.size === 0) return [];
  const mirrors = await readMirrorViews(environment, logs).catch((cause: Error) => {
    if (!isLast || logs.some(blocksStatus)) return [];
    throw legsUnknown(cause, 'the log is in sync, but ');
  });
  return mirrors.filter(({ uuid }) => uuids.has(uuid));
}

function requireLegs(mirrors: readonly MirrorView[]): void {
  const troubles = mirrors.flatMap((mirror) => legTrouble(mirror) ?? []);
  if (troubles.length === 0) return;
  const message = troubles.map(({ what, advice }) => `${what}; ${advice}`).join('\n');
  throw new CommandFailure(ExitCode.NOT_DONE, message);
}

function requireAll(uuids: ReadonlySet<string>, logs: readonly LogStatus[]): void {
  const gone = [...uuids].filter((uuid) => !logs.some((log) => log.uuid === uuid));
  if (gone.length > 0)
    throw new CommandFailure(
      ExitCode.NO_INPUT,
      `removed in the meantime: ${gone.map(shellQuote).join(', ')}`,
    );
}

/** One line on a terminal that shows the progress; nothing in a pipe. */
class ProgressLine {
  readonly #out: (text: string) => void;
  readonly #display: Display | null;

  constructor(out: (text: string) => void, display: Display | null) {
    this.#out = out;
    this.#display = display;
  }

  show(text: string): void {
    if (this.#display !== null) this.#out(`\r${text.slice(0, this.#display.columns - 1)}\x1b[K`);
  }

  clear(): void {
    if (this.#display !== null) this.#out('\r\x1b[K');
  }
}
