/** Every way in which a mirror that the daemon knows can be degraded, in doubt or waiting. Pure. */
import { deviceTroubles, type LogStatus } from '@dmlog/control';
import { fencingTroubles, formatInSync, knowsRegions, missingOf } from '@dmlog/control/internal';
import { failedLegs, legTrouble, type MirrorView, replaceAdvice, shellQuote } from '@dmlog/mirrors/internal';
import type { DeviceState } from './facts.js';

export type Problem = readonly [what: string, advice: string];

/** What is known of one log. */
export interface LogFacts {
  readonly log: LogStatus;
  /** All logs of the daemon. */
  readonly logs: readonly LogStatus[];
  /** The kernel's mirrors with this log's uuid, and their devices. Empty if dmsetup does not answer. */
  readonly mirrors: readonly MirrorView[];
  readonly devices: readonly DeviceState[];
  /** The mirror in a sentence, and on a command line. */
  readonly title: string;
  readonly argument: string;
}

const when = (isSo: boolean, what: string, advice: string): Problem[] => (isSo ? [[what, advice]] : []);

/** The problems that `status` prints, too, with the same text. */
const shared =
  (code: string) =>
  ({ log, argument }: LogFacts): Problem[] =>
    deviceTroubles(log, argument).flatMap((trouble) =>
      trouble.code === code ? [[trouble.what, trouble.advice]] : [],
    );

const hasFailedLetter = ({ mirrors }: LogFacts): boolean =>
  mirrors.some((mirror) => failedLegs(mirror).length > 0);

/** With direct reads a mirror has several devices that an operator may have to resume. */
const deviceArgument = (log: LogStatus, device: DeviceState | undefined): string =>
  shellQuote(device?.name ?? log.dmName ?? 'NAME');

const FIRST_LEG =
  'The first leg is copied to the others: if that one failed, check with --dry-run that a healthy leg comes first';

/** By their codes. The manual has a row for each, and the tests a case. */
export const LOG_PROBLEMS = {
  // Tables.
  suspended: ({ log, logs, devices, title }) => {
    const isReplaced = logs.some(({ uuid, state }) => uuid === log.uuid && state === 'live');
    return when(
      (log.state === 'suspended' && !isReplaced) || devices.some(({ isSuspended }) => isSuspended),
      `${title} is suspended: all I/O to it waits`,
      `if no command and no daemon is changing its table: dmsetup resume ${deviceArgument(
        log,
        devices.find(({ isSuspended }) => isSuspended),
      )}`,
    );
  },
  'table-loaded': ({ log, devices, title }) => {
    const name = deviceArgument(
      log,
      devices.find(({ hasLoadedTable }) => hasLoadedTable),
    );
    return when(
      log.state === 'constructed' || devices.some(({ hasLoadedTable }) => hasLoadedTable),
      `${title} has a table that is loaded and not in use`,
      `dmsetup resume ${name} puts it to use, dmsetup clear ${name} drops it`,
    );
  },
  resuming: ({ log, title }) =>
    when(
      log.state === 'resuming',
      `${title} is being resumed: I/O waits until its log has been read`,
      'if this lasts, check the log device and, in a cluster, quorum',
    ),
  'log-silent': ({ mirrors, title }) =>
    when(
      mirrors.some(({ log }) => log?.type === 'COM_FAILURE'),
      `${title}: the kernel got no answer from its log`,
      "see the daemon's log",
    ),
  'mirror-hangs': shared('mirror-hangs'),

  // Legs.
  'leg-failed': ({ mirrors, logs }) =>
    mirrors.flatMap((mirror) => {
      const trouble = legTrouble(mirror);
      return trouble === null ? [] : [[trouble.what, `${trouble.advice}; ${replaceAdvice(mirror, logs)}`]];
    }),
  'leg-missing': (facts) => {
    const recorded = shared('leg-missing')(facts);
    if (recorded.length > 0) return recorded;
    return when(
      facts.mirrors.some(({ lacksLeg }) => lacksLeg) && facts.log.state === 'live',
      `${facts.title} is running without a leg: its table has a stand-in, or names a leg twice`,
      `give it a disk: dmlogctl leg add ${facts.argument} <new>`,
    );
  },
  'leg-gone': shared('leg-gone'),
  'leg-hangs': shared('leg-hangs'),
  // The kernel forgets its letters, and the daemon does not.
  'writes-failed': (facts) => {
    const { log, title, argument } = facts;
    return when(
      log.legFailures > 0 &&
        missingOf(log).length === 0 &&
        !hasFailedLetter(facts) &&
        log.copyFailure === undefined,
      `${title}: ${log.legFailures} regions could not be written or copied to all legs`,
      `the kernel's log names the leg. Repair it, then: dmlogctl refresh ${argument}. ${FIRST_LEG}`,
    );
  },
  'copy-failed': shared('copy-failed'),
  'leg-repair': shared('leg-repair'),
  'sectors-lost': shared('sectors-lost'),
  'read-path': shared('read-path'),
  'lost-writes': ({ log, title, argument }) =>
    when(
      log.needsTable === 'lost-writes',
      `${title}: a leg failed a flush or a copy and may have lost writes, so the legs may differ`,
      `the kernel's log names the leg. Repair it, then: dmlogctl recover ${argument}`,
    ),
  'flush-failed': ({ log, title, argument }) =>
    when(
      log.legFlushFailures > 0 && log.needsTable !== 'lost-writes',
      `${title}: ${log.legFlushFailures} flushes of the legs have failed since its table was loaded`,
      `the daemon's log says why. Repair that, then: dmlogctl refresh ${argument}. ${FIRST_LEG}`,
    ),
  'first-leg': ({ log, title }) =>
    when(
      log.needsTable === 'first-leg',
      `${title}: the first leg may lack the data, so nothing is copied: ${log.notBelieved ?? "see the daemon's log"}`,
      'stop using the mirror, and load a table that names a leg with the data first; if the first leg is right, a table with the argument sync',
    ),
  'state-lost': ({ log, title, argument }) =>
    when(
      log.needsTable === 'reconnected',
      `${title}: the daemon has lost the state of the log, and nothing is copied until the table is reloaded`,
      `the daemon does that by itself, unless cluster.reload is off: then dmlogctl refresh ${argument}`,
    ),
  resync: (facts) => {
    const { log, title, argument } = facts;
    const why = log.notBelieved == null ? '' : ` (${log.notBelieved})`;
    return when(
      isOutOfSync(log) &&
        missingOf(log).length === 0 &&
        log.resyncStalledSeconds === undefined &&
        log.copyFailure === undefined &&
        shared('rebuild')(facts).length === 0,
      `${title} is ${formatInSync(log)} in sync: the rest may be on the first leg only${why}`,
      `keep the first leg in place until the resync ends: dmlogctl wait ${argument}; if it does not advance: dmlogctl recover ${argument}`,
    );
  },
  'resync-stalled': ({ log, title, argument }) =>
    when(
      isOutOfSync(log) && missingOf(log).length === 0 && log.resyncStalledSeconds !== undefined,
      `${title}: no region has come into sync for ${log.resyncStalledSeconds} s`,
      `fix the other problems of this mirror first; then: dmlogctl recover ${argument}`,
    ),
  rebuild: (facts) => {
    const { log, title, argument } = facts;
    const copied = shared('rebuild')(facts);
    if (copied.length > 0) return copied;
    return when(
      log.state === 'live' && !isOutOfSync(log) && (log.legs ?? []).some(({ state }) => state === 'copying'),
      `${title}: a leg was copied, and is not recorded as complete yet`,
      `check again in a few seconds; if this lasts: dmlogctl refresh ${argument}`,
    );
  },

  // The log device.
  'log-failed': ({ log, mirrors, title, argument }) =>
    when(
      log.cluster?.logOutage === undefined &&
        [log.deviceStatus, ...mirrors.map((mirror) => mirror.log?.health)].some(
          (letter) => letter === 'D' || letter === 'F',
        ),
      `log device ${log.logDevice} of ${title} has failed: the kernel holds writes to the mirror`,
      log.awaitsRepair === true
        ? 'repair a leg that has all data, and the witness. Unplug a stale leg that fails'
        : `repair it, then dmlogctl refresh ${argument}`,
    ),
  'log-missing': shared('log-missing'),
  'log-copy-missing': shared('log-copy-missing'),
  'log-gone': shared('log-gone'),
  'log-hangs': shared('log-hangs'),

  // Clusters.
  'no-group': ({ log: { cluster }, title }) =>
    when(
      cluster?.nodeId === null,
      `${title}: this node is not in the log's group`,
      'is corosync running? corosync-cfgtool -s',
    ),
  'no-quorum': ({ log: { cluster }, title }) =>
    when(
      cluster?.quorate === false && cluster.nodeId !== null,
      `${title}: no quorum: writes wait in the kernel`,
      'corosync-quorumtool says which nodes are missing',
    ),
  joining: ({ log: { cluster }, title }) =>
    when(
      cluster?.quorate === true && cluster.phase !== 'active',
      `${title}: this node has not caught up with the others (${cluster?.phase}): I/O waits`,
      'check again in a few seconds; if this lasts, run dmlogctl doctor on the other nodes',
    ),
  refused: ({ log: { cluster }, title }) =>
    when(
      cluster?.refusal != null,
      `${title}: refused by the group: ${cluster?.refusal}`,
      'do as that reason says; if the tables differ, give all nodes the same table',
    ),
  'node-absent': ({ log: { cluster }, title }) =>
    (cluster?.members ?? [])
      .filter(({ presence }) => presence === 'absent')
      .map(({ nodeId, marks }) => [
        `${title}: the daemon of node ${nodeId} is gone: I/O waits there, and its ${marks} marked regions stay dirty`,
        `start clusterd on node ${nodeId}`,
      ]),
  'not-fenced': ({ log }) =>
    fencingTroubles([log]).flatMap(({ isUrgent, what, advice }) => when(isUrgent, what, advice)),
  'in-doubt': ({ log: { cluster }, title, argument }) => {
    const { staleCount = 0, givenUpCount = 0, needReload = [] } = cluster ?? {};
    const where = needReload.length === 0 ? 'every node' : `nodes ${needReload.join(', ')}`;
    return when(
      staleCount + givenUpCount + needReload.length > 0,
      `${title}: ${staleCount + givenUpCount} regions in doubt: they are resynced after a reload on ${where}`,
      `clusterd reloads by itself, unless cluster.reload is off: then dmlogctl refresh ${argument} on ${where}`,
    );
  },
  'legs-changing': ({ log: { cluster }, title }) =>
    when(
      cluster?.changesLegs === true ||
        cluster?.mirror === 'suspending' ||
        cluster?.hasUnverifiedTable === true,
      cluster?.hasUnverifiedTable === true
        ? `${title} is not known to have the legs that the other nodes use`
        : `${title} is halted for a change of its table: I/O waits`,
      'check again in a few seconds; if this lasts, run dmlogctl doctor on the other nodes',
    ),
  'io-waits': shared('io-waits'),
} satisfies Record<string, (facts: LogFacts) => Problem[]>;

const isOutOfSync = (log: LogStatus): boolean =>
  log.state === 'live' && knowsRegions(log) && log.inSyncCount < log.regionCount;
