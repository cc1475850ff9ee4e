/** Judges the mirrors of a machine. Pure: the facts come in, findings go out. */

import { errorText } from '@dmlog/base';
import { conditionOf, type LogStatus } from '@dmlog/control';
import { downTroubles, fencingTroubles } from '@dmlog/control/internal';
import { innerName, logAnchorName, mirrorNameOf } from '@dmlog/device-mapper/internal';
import {
  anchoredAs,
  chooseLegAdvice,
  declaredNames,
  MIRRORS_DIRECTORY,
  mirrorArgument,
  readFindings,
  SLOW_READS,
  shellQuote,
} from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import type { CheckResult, Facts } from './facts.js';
import { LOG_PROBLEMS, type LogFacts, type Problem } from './logs.js';

/** The problems that belong to no single log, by their codes. {@link LOG_PROBLEMS} has the others. */
export const MACHINE_PROBLEMS = {
  'no-daemon': ({ status, daemonError = '', kernel }) => {
    if (status !== null) return [];
    const waiting =
      [...new Set(kernel?.mirrors.map(({ name }) => name))].join(', ') || 'mirrors with its logs';
    return [[daemonError, `start singled or clusterd; writes to ${waiting} wait until then`]];
  },
  'no-dmsetup': ({ kernel, kernelError }) =>
    kernel === null
      ? [
          [
            `the kernel does not report the state of the legs: ${kernelError}`,
            'run this as root, with dmsetup installed and, in a cluster, with quorum',
          ],
        ]
      : [],
  'log-unknown': ({ status, kernel }) =>
    (kernel?.mirrors ?? [])
      .filter(({ uuid }) => status?.logs.every((log) => log.uuid !== uuid))
      .map(({ name, uuid }) => [
        `the kernel has the mirror ${name}, and the daemon does not know its log (${uuid}): I/O to it waits`,
        "the kernel offers the log again by itself; if this lasts, the daemon's log says why it refuses",
      ]),
  'half-made': (facts) =>
    halfMade(facts).map((name) => [
      `a command has left the devices of ${name} half made, so its I/O may wait`,
      `if no command is changing it: dmlogctl adjust ${shellQuote(name)}; if it is not declared: dmlogctl mirror remove ${shellQuote(name)}`,
    ]),
  down: ({ declared }) => downTroubles(declared ?? []).map(({ what, advice }) => [what, advice]),
  'no-declarations': ({ declared, declaredError }) =>
    declared === null
      ? [
          [
            `it is not known whether the declared mirrors are up: ${declaredError}`,
            'run this as root, with sysfs mounted',
          ],
        ]
      : [],
} satisfies Record<string, (facts: Facts) => Problem[]>;

/** Mirrors with inner devices that lack one of their devices, or whose log is not on the inner one. */
function halfMade({ kernel, status }: Facts): string[] {
  const names = kernel?.devices.map(({ name }) => name) ?? [];
  const stacks = new Set(names.filter((name) => mirrorNameOf(name) !== name).map(mirrorNameOf));
  return [...stacks].filter((name) => {
    const uuid = kernel?.mirrors.find((mirror) => mirror.name === name)?.uuid;
    // A mirror without direct reads can have the anchor of its log devices.
    const inner = names.filter((other) => other !== name && mirrorNameOf(other) === name);
    if (uuid !== undefined && inner.join() === logAnchorName(name)) return false;
    const isPlain = status?.logs.some((log) => log.uuid === uuid && log.reads === undefined) === true;
    const parts = [name, innerName(name, 'reads'), innerName(name, 'writes')];
    const hasRoutes = names.includes(innerName(name, 'routes'));
    const isHalfRouted =
      status?.logs.some((log) => log.uuid === uuid && (log.hot !== undefined) !== hasRoutes) === true;
    return uuid === undefined || isPlain || isHalfRouted || !parts.every((part) => names.includes(part));
  });
}

/** One problem for each way in which a mirror is down, degraded, in doubt or waiting. */
export function mirrorFindings(facts: Facts): CheckResult[] {
  const { program, status } = facts;
  const all = status?.logs ?? [];
  const leftOver = all.filter((log) => isLeftOver(log, facts));
  const logs = all
    .filter((log) => !leftOver.includes(log))
    .map((log) => logFacts(log, facts))
    // The advice for a loaded or suspended table would be wrong for half-made mirrors.
    .filter(({ log }) => !halfMade(facts).includes(log.dmName ?? ''));
  const problems = distinct([...problemsOf(MACHINE_PROBLEMS, facts), ...logs.flatMap(logProblems)]);
  const found: CheckResult[] = [];
  if (status !== null)
    found.push(['ok', `${program} ${status.version} answers (pid ${status.pid}), ${all.length} logs`, '']);
  if (logs.length > 0 && problems.length === 0) found.push(['ok', 'all legs are alive and in sync', '']);
  return [
    ...found,
    ...problems,
    ...distinct(adviceFindings(logs, leftOver)),
    ...readPathAdvice(logs.map(({ log }) => log)),
  ];
}

function problemsOf<Seen>(table: Record<string, (seen: Seen) => Problem[]>, seen: Seen): CheckResult[] {
  return Object.entries(table).flatMap(([code, find]) =>
    find(seen).map(([what, advice]): CheckResult => ['problem', what, advice, code]),
  );
}

/** A log that `status` does not call ok is a problem, also where the table has no row for its state. */
function logProblems(facts: LogFacts): CheckResult[] {
  const found = problemsOf(LOG_PROBLEMS, facts);
  const { level, text } = conditionOf(facts.log);
  if (found.length > 0 || level === 'good') return found;
  return [
    ['problem', `${facts.title}: ${text}`, "see dmlogctl status --wide, and the daemon's log", 'other'],
  ];
}

function logFacts(log: LogStatus, { status, kernel }: Facts): LogFacts {
  const mirrors = kernel?.mirrors.filter(({ uuid }) => uuid === log.uuid) ?? [];
  // The daemon suspends the device for reads by itself.
  const names = mirrors.flatMap(({ name }) => [name, innerName(name, 'writes'), innerName(name, 'routes')]);
  const dmName = log.dmName ?? mirrors[0]?.name ?? null;
  return {
    log: { ...log, dmName },
    logs: status?.logs ?? [],
    mirrors,
    devices: kernel?.devices.filter(({ name }) => names.includes(name)) ?? [],
    title: dmName === null ? log.uuid : `${dmName} (${log.uuid})`,
    argument: dmName === null ? shellQuote(log.uuid) : mirrorArgument(dmName),
  };
}

/** The kernel does not repeat the removal of a table that found no daemon. No table has that log any more. */
function isLeftOver({ uuid, state }: LogStatus, { status, kernel }: Facts): boolean {
  if (kernel === null || (state !== 'constructed' && state !== 'suspended')) return false;
  if (kernel.devices.some(({ isSuspended, hasLoadedTable }) => isSuspended || hasLoadedTable)) return false;
  const hasLiveLog = status?.logs.some((log) => log.uuid === uuid && log.state === 'live') === true;
  return hasLiveLog || kernel.mirrors.every((mirror) => mirror.uuid !== uuid);
}

function adviceFindings(logs: readonly LogFacts[], leftOver: readonly LogStatus[]): CheckResult[] {
  const found: CheckResult[] = [];
  for (const { uuid, luid } of leftOver)
    found.push(['note', `the daemon keeps the log of a table that is gone (${uuid}, ${luid})`, 'nothing']);
  for (const { log, title } of logs) {
    if (log.cluster?.legsOff == null) continue;
    found.push([
      'note',
      `${title}: writes will wait when a leg dies: ${log.cluster.legsOff}`,
      'to keep running without a leg, it needs a log device, legs with a WWID or device-mapper uuid, handle_errors, and an upgraded clusterd with deadLegs = "leave" on all nodes',
    ]);
  }
  for (const { isUrgent, what, advice } of fencingTroubles(logs.map(({ log }) => log)))
    if (!isUrgent) found.push(['note', what, advice]);
  return found;
}

/** Two tables of one mirror have a log each, and share their problems. */
const distinct = (found: readonly CheckResult[]): CheckResult[] => [
  ...new Map(found.map((finding) => [finding[1], finding])).values(),
];

/** Finds the mirrors that are read slowly, and those whose direct writes have no effect. */
export function readPathAdvice(logs: readonly LogStatus[]): CheckResult[] {
  const live = logs.filter(({ state }) => state === 'live');
  const nameOf = ({ dmName, uuid }: LogStatus): string => dmName ?? uuid;
  const plain = [...new Set(live.filter(({ reads }) => reads === undefined).map(nameOf))];
  const found = live.flatMap((log): CheckResult[] =>
    log.reads?.why === undefined
      ? []
      : [
          [
            'note',
            `files on ${nameOf(log)} are ${SLOW_READS}: ${log.reads.why}`,
            'reads are direct when that ends',
          ],
        ],
  );
  for (const log of live)
    if (log.hot?.why !== undefined)
      found.push([
        'note',
        `no extent of ${nameOf(log)} can become hot: ${log.hot.why}`,
        'writes are direct when that ends',
      ]);
  if (plain.length === 0) return found;
  const advice =
    "write directReads = true in the declaration, then: dmlogctl adjust NAME. LVM's mirrors and hand-written tables keep the slow reads";
  return [['note', `files on ${plain.join(', ')} are ${SLOW_READS}`, advice], ...found];
}

/**
 * Reports what a start on any node has recorded on the log device of a clustered mirror. Checks the mirrors
 * that are up on this node: a start of any other one reads the log device itself.
 */
export async function sharedBareLegFindings(
  { detachedReader, sysfsRoot, mirrorsDirectory = MIRRORS_DIRECTORY }: Environment,
  { kernel, status }: Pick<Facts, 'kernel' | 'status'>,
): Promise<CheckResult[]> {
  if (detachedReader === undefined) return [];
  const declared = await declaredNames(mirrorsDirectory).catch((): string[] => []);
  const found = (kernel?.mirrors ?? []).map(async ({ name, uuid, log }): Promise<CheckResult[]> => {
    const served = status?.logs.find((one) => one.uuid === uuid && one.state === 'live');
    if (served?.cluster === undefined || log?.device == null) return [];
    if (anchoredAs(name, { sysfsRoot }) !== null) return [];
    // Other checks report a log device that fails, hangs or is gone.
    if (served.failedLog !== undefined || served.deviceFaults?.some(({ role }) => role === 'log')) return [];
    const advice = chooseLegAdvice({ name, isClustered: true, isDeclared: declared.includes(name) });
    const copy = served.logCopies?.find(({ state }) => state === 'current');
    try {
      return (await readFindings(await detachedReader(copy?.deviceNumber ?? log.device)))
        .flatMap(({ findings }) => findings)
        .map((finding) => ['problem', `the legs of ${name} may differ: ${finding}`, advice, 'bare-leg']);
    } catch (error) {
      const what = `the log device of ${name} cannot be read on this node: ${errorText(error).replace(/\s+/g, ' ').trim()}`;
      return [['problem', what, "run this as root, or repair this node's path to the device"]];
    }
  });
  return (await Promise.all(found)).flat();
}
