import { POLL_MS, sleep } from '@dmlog/base';
import { type Connection, type DeviceTrouble, deviceTroubles, type LogStatus } from '@dmlog/control';
import {
  deadDiskAdvice,
  isResyncing,
  knowsRegions,
  missingAdvice,
  missingOf,
  sinceWhen,
} from '@dmlog/control/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { shellQuote } from '../common/shell-line.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import {
  failedLegs,
  legsUnknown,
  legTrouble,
  type MirrorView,
  readMirrorViews,
} from '../tables/live-mirrors.js';
import { namedLogs, nameOf, requireQuorum, requireResyncs, withoutInactive } from '../tables/named-logs.js';
import type { DryRun } from './create.js';
import { refresh } from './refresh.js';

/** Reading the legs' health from the kernel starts processes, and a copy may take hours. */
const POLLS_PER_LEG_CHECK = 10;

/**
 * `recover`: reloads mirrors that have a failed leg, or out-of-sync regions that no kernel will recover. Then
 * waits until all regions are in sync.
 */
export async function recover(
  connection: Connection,
  names: readonly string[],
  flags: DryRun & { readonly timeout: number; readonly forgetLost?: boolean },
  environment: MirrorEnvironment,
): Promise<number> {
  const { dmsetup, out, signal } = environment;
  const { logs } = (await connection.status()).status;
  const named = names.length === 0 ? logs : await namedLogs(logs, names, dmsetup);
  if (flags.forgetLost === true && flags.dryRun !== true) await forgetLost(connection, named, out);
  // A reload with the same legs would not bring missing legs back.
  const without = named.filter((log) => missingOf(log).length > 0);
  const chosen = named.filter((log) => !without.includes(log) || hasTwoLocalLegs(log));
  for (const log of chosen) requireQuorum(log);
  const uuids = new Set(chosen.map(({ uuid }) => uuid));
  const failing = async (): Promise<MirrorView[]> =>
    uuids.size === 0
      ? []
      : (await failingMirrors(environment, logs)).filter((mirror) => uuids.has(mirror.uuid));
  const failed = new Set((await failing()).map(({ uuid }) => uuid));
  const broken = chosen.filter((log) => log.state === 'live' && (failed.has(log.uuid) || needsReload(log)));
  if (broken.length === 0) out('no log needs a reload\n');
  else {
    const its = broken.map(({ uuid }) => uuid);
    await refresh(connection, its, flags, environment);
  }
  if (flags.dryRun === true) return ExitCode.OK;
  const until = performance.now() + flags.timeout * 1000;
  // The kernel retries held writes at once. A leg that fails them again has its letter by the next poll.
  if (broken.length > 0) await sleep(POLL_MS.progress, { signal });
  let again: readonly MirrorView[] = [];
  for (let poll = 0; ; poll++) {
    if (signal.aborted)
      throw new CommandFailure(ExitCode.NOT_DONE, 'interrupted: the resync of reloaded mirrors continues');
    const unfinished = withoutInactive((await connection.status()).status.logs).filter(
      (log) => uuids.has(log.uuid) && (!knowsRegions(log) || isResyncing(log) || inDoubt(log) > 0),
    );
    const isLate = performance.now() > until;
    if (poll % POLLS_PER_LEG_CHECK === 0 || unfinished.length === 0 || isLate) again = await failing();
    const left = unfinished.filter((log) => !again.some(({ uuid }) => uuid === log.uuid));
    requireResyncs(left);
    if (left.length === 0 || isLate) {
      requireDone(again, left, flags.timeout);
      break;
    }
    await sleep(POLL_MS.progress, { signal });
  }
  requireLegs(without);
  out('all regions are in sync\n');
  return ExitCode.OK;
}

async function forgetLost(
  connection: Connection,
  logs: readonly LogStatus[],
  out: MirrorEnvironment['out'],
): Promise<void> {
  for (const log of logs.filter(({ state, lostBlocks }) => state === 'live' && lostBlocks !== undefined)) {
    await connection.request('forgetLost', { log: log.uuid });
    out(`${nameOf(log)}: its lost sectors are no longer reported\n`);
  }
}

/** A mirror of one machine that has two legs left needs a reload if both fail. */
function hasTwoLocalLegs({ cluster, legs = [] }: LogStatus): boolean {
  return cluster === undefined && legs.length - missingOf({ legs }).length > 1;
}

/** Mirrors with a failed leg. */
async function failingMirrors(
  environment: MirrorEnvironment,
  logs: readonly LogStatus[],
): Promise<MirrorView[]> {
  try {
    const mirrors = await readMirrorViews(environment, logs);
    return mirrors.filter((mirror) => failedLegs(mirror).length > 0);
  } catch (cause) {
    throw legsUnknown(cause as Error);
  }
}

/** @throws CommandFailure for mirrors that go on without a leg. */
function requireLegs(logs: readonly LogStatus[]): void {
  const [first] = logs;
  if (first === undefined) return;
  const what = logs.map(
    (log) => `${nameOf(log)} has been running without ${missingOf(log).map(sinceWhen).join(' and ')}`,
  );
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `${what.join('; ')}; ${missingAdvice(mirrorArgument(logs.length === 1 ? first.dmName : null))}`,
  );
}

function requireDone(failing: readonly MirrorView[], left: readonly LogStatus[], timeout: number): void {
  const problems = failing.map((mirror) => {
    const { what, advice } = legTrouble(mirror) ?? { what: mirror.name, advice: '' };
    return `${what}, again after the reload; ${advice}`;
  });
  if (left.length > 0) {
    const what = left.map(
      (log) =>
        `${nameOf(log)}: ${knowsRegions(log) ? `${log.inSyncCount} of ${log.regionCount} in sync` : 'this node has not joined its group'}`,
    );
    problems.push(`not in sync after ${timeout} s: ${what.join('; ')}`);
  }
  if (problems.length > 0) throw new CommandFailure(ExitCode.NOT_DONE, problems.join('\n'));
}

function inDoubt({ cluster }: LogStatus): number {
  return cluster === undefined ? 0 : cluster.staleCount + cluster.givenUpCount;
}

/**
 * The kernel asks for resync work only from RESUME until all regions are in sync. Regions that fall out of
 * sync later need a reload. So do regions in doubt, and legs that differ since a failed flush.
 */
function needsReload(log: LogStatus): boolean {
  return (
    log.needsTable === 'lost-writes' || inDoubt(log) > 0 || (isResyncing(log) && log.recovering === null)
  );
}

/** How to replace a dead disk of this mirror. `leg replace` refuses some clustered mirrors. */
export function replaceAdvice({ name, uuid }: MirrorView, logs: readonly LogStatus[]): string {
  const isByHand = logs.some(
    (log) => log.uuid === uuid && log.cluster !== undefined && log.cluster.legsOff !== null,
  );
  return isByHand
    ? 'if the disk is dead: take the mirror down on all nodes, and bring it up with a new disk as its last leg'
    : deadDiskAdvice(shellQuote(name));
}

/** A mirror as the operator types it. Null: its name is unknown. */
export const mirrorArgument = (name: string | null): string =>
  name === null ? '<mirror>' : shellQuote(name);

/** The devices that live mirrors lack, or copy to. The kernel's letters do not show those. */
export function missingTroubles(logs: readonly LogStatus[], mirrors: readonly MirrorView[]): DeviceTrouble[] {
  return logs.flatMap((log) => {
    const dmName = log.dmName ?? mirrors.find(({ uuid }) => uuid === log.uuid)?.name ?? null;
    return deviceTroubles({ ...log, dmName }, mirrorArgument(dmName));
  });
}
