import { missingOf, sinceWhen, staleLegsText } from '../status/log-facts.js';
import type { ClusterStatus, DaemonStatus, DeclaredMirror, LogStatus } from '../status/schema.js';
import { logAdvice, outageText } from '../wording/advice.js';
import { withoutLog } from '../wording/leg-troubles.js';
import { copyChanges, declaredChanges, faultChanges, HEALTH_EVENTS, repairChanges } from './health-events.js';

/** How often the status is compared with the previous status, while a client watches. */
export const WATCH_MS = 250;

/** The names of all events. A release may add some. */
export const LOG_EVENTS = [
  'present',
  'created',
  'removed',
  'resumed',
  'suspended',
  'synced',
  'out-of-sync',
  'log-device-failed',
  'log-device-returned',
  'leg-failed',
  'leg-missing',
  'leg-returned',
  'writes-held',
  'quorum-lost',
  'quorum-regained',
  'refused',
  'member-joined',
  'member-left',
  'member-died',
  'fencing-awaited',
  'fenced',
  'orphan',
  'recovered',
  'writer-changed',
  'log-device-missing',
  ...HEALTH_EVENTS,
] as const;
/** One of `LOG_EVENTS`. */
export type LogEventName = (typeof LOG_EVENTS)[number];

/** Something that happened to a log. */
export interface LogEvent {
  /** ISO 8601, when it was seen: at most {@link WATCH_MS} after it happened. */
  readonly time: string;
  readonly event: LogEventName;
  /** Both are empty in `mirror-down` and `mirror-up`. */
  readonly uuid: string;
  readonly luid: string;
  /** Device-mapper name, where it is known. */
  readonly name: string | null;
  /** What happened, what the kernel now does, what to do. */
  readonly message: string;
  /** In events about members: the other node. */
  readonly nodeId?: number;
  /** In events about regions: their count. */
  readonly regions?: number;
}

type Change = Pick<LogEvent, 'event' | 'message' | 'nodeId' | 'regions'>;

/**
 * Finds events by comparing each status with the previous status. This adds no work to requests, and covers
 * every log type. A change that is undone between two polls is missed.
 */
export class EventWatch {
  readonly #status: () => DaemonStatus;
  readonly #emit: (event: LogEvent) => void;
  #before = new Map<string, LogStatus>();
  #declared: readonly DeclaredMirror[] = [];
  #first = true;

  constructor(status: () => DaemonStatus, emit: (event: LogEvent) => void) {
    this.#status = status;
    this.#emit = emit;
  }

  /**
   * Polls now and every {@link WATCH_MS}. The first poll reports the existing logs (`present`). Returns a
   * function that stops the watch.
   */
  start(): () => void {
    this.look();
    const timer = setInterval(() => this.look(), WATCH_MS);
    return () => clearInterval(timer);
  }

  look(): void {
    const { logs, declaredMirrors = [] } = this.#status();
    const keyed = logs.map((log): [string, LogStatus] => [`${log.uuid} ${log.luid}`, log]);
    const now = new Map(keyed.map(([key, log]) => [key, withKnownState(log, this.#before.get(key))]));
    for (const [key, log] of now) {
      const before = this.#before.get(key);
      if (before !== undefined) for (const change of changes(before, log)) this.#report(log, change);
      else {
        this.#report(log, appeared(log, this.#first));
        for (const change of foundChanges(null, log)) this.#report(log, change);
      }
    }
    for (const [key, log] of this.#before) {
      if (!now.has(key))
        this.#report(log, { event: 'removed', message: 'the kernel has removed the table of this log' });
    }
    for (const { name, ...change } of declaredChanges(this.#declared, declaredMirrors))
      this.#report({ uuid: '', luid: '', dmName: name }, change);
    this.#declared = declaredMirrors;
    this.#before = now;
    this.#first = false;
  }

  #report(
    { uuid, luid, dmName }: Pick<LogStatus, 'uuid' | 'luid' | 'dmName'>,
    { event, message, ...rest }: Change,
  ): void {
    this.#emit({ time: new Date().toISOString(), event, uuid, luid, name: dmName, message, ...rest });
  }
}

/**
 * A node knows no members and no regions while it is cut off, or during a round of hellos. That does not mean
 * that members left or that a leg failed. So its last known state is kept for the next comparison.
 */
export function withKnownState(now: LogStatus, before: LogStatus | undefined): LogStatus {
  if (now.cluster === undefined || now.cluster.phase === 'active' || before?.cluster === undefined)
    return now;
  const { inSyncCount, dirtyCount } = before;
  const { members, staleCount, givenUpCount, needReload } = before.cluster;
  const cluster = { ...now.cluster, members, staleCount, givenUpCount, needReload };
  return { ...now, inSyncCount, dirtyCount, cluster };
}

function appeared(log: LogStatus, first: boolean): Change {
  const size = `${log.type} log of ${log.regionCount} regions, ${log.inSyncCount} in sync, ${log.state}`;
  return first ? { event: 'present', message: size } : { event: 'created', message: size };
}

/** What happened between two polls of a log. */
export function changes(before: LogStatus, now: LogStatus): Change[] {
  const found: Change[] = [
    ...stateChanges(before, now),
    ...syncChanges(before, now),
    ...foundChanges(before, now),
    ...deviceChanges(before, now),
  ];
  if (before.cluster !== undefined && now.cluster !== undefined)
    found.push(...clusterChanges(before.cluster, now.cluster));
  found.push(...heldWrites(before, now));
  return found;
}

function* stateChanges(before: LogStatus, now: LogStatus): Iterable<Change> {
  if (before.state === now.state) return;
  if (now.state === 'live')
    yield { event: 'resumed', message: 'the mirror was resumed and is using this log' };
  else if (now.state === 'suspended')
    yield { event: 'suspended', message: 'the mirror is suspended, or its table was replaced' };
}

function* syncChanges(before: LogStatus, now: LogStatus): Iterable<Change> {
  if (before.regionCount !== now.regionCount || before.state !== 'live') return;
  if (before.inSyncCount < now.inSyncCount && now.inSyncCount === now.regionCount) {
    yield { event: 'synced', message: 'all regions are in sync', regions: now.regionCount };
  } else if (now.inSyncCount < before.inSyncCount && !writesWithoutLeg(before, now)) {
    yield {
      event: 'out-of-sync',
      regions: now.regionCount - now.inSyncCount,
      message:
        'regions fell out of sync: they are not resynced until the table is reloaded (dmlogctl recover)',
    };
  }
}

/**
 * Without a leg each write takes a region out of sync. That needs no event: the daemon copies it when the leg
 * returns.
 */
const writesWithoutLeg = (before: LogStatus, now: LogStatus): boolean =>
  now.cluster === undefined && now.legFailures === 0 && missingOf(before).length > 0;

/** What a log found at its first RESUME. `before` is null if the watch has not seen the log yet. */
function* foundChanges(before: LogStatus | null, now: LogStatus): Iterable<Change> {
  const regions = now.regionCount - now.inSyncCount;
  const name = now.dmName ?? now.uuid;
  if (now.needsTable === 'reconnected' && before?.needsTable !== 'reconnected') {
    yield {
      event: 'out-of-sync',
      regions,
      message: `the daemon has lost the state of this log while it was in use. Until the table is reloaded, regions that are not known to be in sync are written to the first leg only. The daemon reloads it by itself; if cluster.reload is off, run dmlogctl refresh ${name}`,
    };
  }
  yield* legChanges(before, now);
  yield* faultChanges(before, now);
  yield* copyChanges(before, now);
  yield* repairChanges(before, now);
  if (now.notBelieved == null || before?.notBelieved === now.notBelieved) return;
  yield {
    event: 'out-of-sync',
    regions,
    message:
      now.needsTable === 'first-leg'
        ? `${now.notBelieved}: nothing is copied, as that would overwrite the data on the other legs. Stop using the mirror, and load a table that names a leg with the data first`
        : `${now.notBelieved}: the log is not trusted, so the first leg is copied to the others`,
  };
}

/** A leg leaves or returns with a new table, so the change shows in a log that is new to the watch. */
function* legChanges(before: LogStatus | null, now: LogStatus): Iterable<Change> {
  const missing = missingOf(now);
  if (missing.length > 0 && (before === null || missingOf(before).length === 0)) {
    yield {
      event: 'leg-missing',
      regions: now.dirtyCount,
      message: `the mirror has been running without ${missing.map(sinceWhen).join(' and ')}. When the leg works again, the daemon takes it back and resyncs the dirty regions; if the disk is dead: dmlogctl leg replace ${now.dmName ?? '<mirror>'} <old> <new>`,
    };
  }
  if (now.failedLog !== undefined && before?.failedLog === undefined && now.logDevice === null) {
    const message = `the mirror ${withoutLog(now.failedLog)}; ${logAdvice(now.dmName ?? '<mirror>')}`;
    yield { event: 'log-device-missing', message };
  }
  const outage = now.cluster?.logOutage;
  if (outage?.state === 'memory' && before?.cluster?.logOutage?.state !== 'memory') {
    const { what, advice } = outageText(outage);
    yield { event: 'log-device-missing', message: `the mirror ${what}; ${advice}` };
  }
  const back = (now.legs ?? []).filter(({ state }) => state === 'copying');
  // The watch may have seen the table before its log knew the legs.
  if (
    (before?.legs === undefined || before.state === 'resuming') &&
    back.length > 0 &&
    now.state === 'live'
  ) {
    yield {
      event: 'leg-returned',
      regions: now.regionCount - now.inSyncCount,
      message: `${staleLegsText(back)} is being rebuilt`,
    };
  }
}

const deviceFailed = ({ deviceStatus, cluster }: LogStatus): boolean =>
  deviceStatus === 'D' || deviceStatus === 'F' || (cluster?.logOutage?.state ?? 'noted') !== 'noted';

/** False while the nodes of a cluster run without the device, or are about to. */
const failsFlush = (log: LogStatus): boolean =>
  deviceFailed(log) && (log.cluster?.logOutage?.state ?? 'held') === 'held';

/**
 * Why the kernel holds writes to this mirror, or null. After a device failure the kernel holds them until a
 * reload, even if the device recovers.
 */
function whyWritesWait(log: LogStatus): string | null {
  const name = log.dmName ?? log.uuid;
  if (log.legFailures > 0 && missingOf(log).length === 0)
    return `a leg failed. The affected writes (handle_errors) continue when the table is reloaded: dmlogctl recover ${name}`;
  if (log.cluster?.logOutage?.state === 'held')
    return `the log device failed, and ${log.cluster.logOutage.why}. Repair the device, then: dmlogctl refresh ${name}`;
  if (failsFlush(log))
    return `the log device failed (without handle_errors, writes continue unlogged). Repair the device, then reload the table: dmlogctl refresh ${name}`;
  if (log.cluster?.quorate === false)
    return 'this node has no quorum. Writes to regions that are already marked continue; the others wait for quorum';
  return null;
}

function* heldWrites(before: LogStatus, now: LogStatus): Iterable<Change> {
  const why = whyWritesWait(now);
  if (why !== null && whyWritesWait(before) === null)
    yield { event: 'writes-held', message: `the kernel holds writes to this mirror: ${why}` };
}

function* deviceChanges(before: LogStatus, now: LogStatus): Iterable<Change> {
  const device = now.logDevice ?? 'log device';
  if (!failsFlush(before) && failsFlush(now)) {
    yield {
      event: 'log-device-failed',
      message: `log device ${device} failed: every FLUSH is answered with an error, so the kernel holds the writes to this mirror (handle_errors) or lets them through unlogged; repair the device, then reload the table`,
    };
  } else if (deviceFailed(before) && !deviceFailed(now)) {
    yield { event: 'log-device-returned', message: `log device ${device} works again` };
  }
  if (now.legFailures > before.legFailures) {
    yield {
      event: 'leg-failed',
      regions: now.legFailures - before.legFailures,
      message:
        'a leg failed: regions could not be written or copied to all legs. dmsetup status marks the leg with D; repair it, then: dmlogctl recover',
    };
  }
  if (now.needsTable === 'lost-writes' && before.needsTable !== now.needsTable) {
    yield {
      event: 'leg-failed',
      regions: now.dirtyCount,
      message: `a leg failed a flush and may have lost writes: regions stay dirty until they are resynced after a reload; repair the leg, then: dmlogctl refresh ${now.dmName ?? now.uuid}`,
    };
  } else if (now.legFlushFailures > before.legFlushFailures) {
    yield {
      event: 'leg-failed',
      message:
        'a leg could not be flushed: regions that were written stay dirty and are resynced after a crash; dmsetup status shows which leg it is',
    };
  }
}

function* clusterChanges(before: ClusterStatus, now: ClusterStatus): Iterable<Change> {
  if (before.quorate && !now.quorate) {
    yield {
      event: 'quorum-lost',
      message:
        'this node has no quorum: writes to regions that are not marked yet wait in the kernel until quorum returns; nothing is lost',
    };
  } else if (!before.quorate && now.quorate) {
    yield { event: 'quorum-regained', message: 'this node has quorum again: waiting writes continue' };
  }
  if (now.refusal !== null && now.refusal !== before.refusal) {
    yield { event: 'refused', message: `the group has refused this node: ${now.refusal}` };
  }
  yield* memberChanges(before, now);
  yield* fencingChanges(before.unfenced ?? [], now.unfenced ?? []);
  const doubt = (cluster: ClusterStatus): number => cluster.staleCount + cluster.givenUpCount;
  if (doubt(now) > doubt(before)) {
    yield {
      event: 'orphan',
      regions: doubt(now),
      message: `regions are in doubt, because a node died while writing them, or a leg failed: they are resynced once the tables of nodes ${now.needReload.join(', ') || '(none)'} are reloaded`,
    };
  } else if (doubt(before) > 0 && doubt(now) === 0) {
    yield { event: 'recovered', message: 'no region is in doubt any more' };
  }
  if (now.writer !== null && before.writer !== null && now.writer !== before.writer) {
    yield {
      event: 'writer-changed',
      nodeId: now.writer,
      message: `node ${now.writer} now writes the on-disk log`,
    };
  }
}

function* fencingChanges(before: readonly number[], now: readonly number[]): Iterable<Change> {
  for (const nodeId of now.filter((node) => !before.includes(node)))
    yield { event: 'fencing-awaited', nodeId, message: `recovery waits until node ${nodeId} is fenced` };
  for (const nodeId of before.filter((node) => !now.includes(node)))
    yield { event: 'fenced', nodeId, message: `node ${nodeId} was fenced, or is back` };
}

function* memberChanges(before: ClusterStatus, now: ClusterStatus): Iterable<Change> {
  const old = new Map(before.members.map((member) => [member.nodeId, member]));
  for (const { nodeId, presence, marks } of now.members) {
    const was = old.get(nodeId)?.presence;
    old.delete(nodeId);
    if (presence === 'live' && was !== 'live') {
      yield { event: 'member-joined', nodeId, message: `node ${nodeId} has joined` };
    } else if (presence === 'absent' && was !== undefined && was !== 'absent') {
      yield {
        event: 'member-died',
        nodeId,
        regions: marks,
        message: `the daemon of node ${nodeId} is gone; its kernel may still be writing ${marks} regions, which stay marked until it returns or is known to be dead`,
      };
    } else if (presence === 'suspended' && was === 'live') {
      yield { event: 'member-left', nodeId, message: `node ${nodeId} has suspended its mirror` };
    }
  }
  for (const nodeId of old.keys()) {
    if (now.vanished.includes(nodeId)) {
      const message = `node ${nodeId} is dead, or cannot be reached: regions that its kernel was writing, if any, are in doubt`;
      yield { event: 'member-died', nodeId, message };
    } else yield { event: 'member-left', nodeId, message: `node ${nodeId} has left` };
  }
}
