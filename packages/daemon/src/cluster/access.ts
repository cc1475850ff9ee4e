import { readFileSync } from 'node:fs';
import { type JoinGroup, rehearse } from '@dmlog/cluster';
import { type Dmsetup, dmsetup } from '@dmlog/device-mapper';
import type { LazyClearOptions } from '@dmlog/log';
import type { Logger } from '../base/logging.js';
import { within } from '../base/within.js';
import { LegCare } from '../cluster-legs/care.js';
import type { LegSite } from '../cluster-legs/site.js';
import { OutdatedLogs } from '../cluster-log/outdated-logs.js';
import { SharedStandby } from '../cluster-log/standby.js';
import { type DaemonConfig, LEG_GRACE_SECONDS_DEFAULT, STATE_DIR } from '../config/schema.js';
import { type ConfirmFenced, confirmationOf } from '../fencing/confirm.js';
import { Fencing } from '../fencing/fencing.js';
import { collectsAlone, lockFilePages } from '../lifecycle/io-path.js';
import { Reloader } from '../logs/reloader.js';
import type { LateReply } from '../logs/served.js';
import { lateCounts, latePairs } from '../requests/late-values.js';
import type { RuntimeState } from '../state/runtime-state.js';
import { ClusteredLogs } from './clustered-logs.js';
import { groupNameOf } from './group-name.js';
import type { ClusterParts } from './parts.js';

/** How long a daemon waits for corosync before it takes another daemon's place. */
const PREPARE_MS_MAX = 1000;

const LOCK_AFTER_MS = 10_000;

const BOOT_ID = '/proc/sys/kernel/random/boot_id';

/** How a daemon reaches the groups of its clustered logs. */
export interface ClusterAccess {
  readonly joinGroup: JoinGroup;
  /**
   * Rejects if no group can be joined now, with an error that says what to do. With `needsQuorum` it also
   * rejects if the mirror would have to wait for quorum.
   */
  readonly check: (needsQuorum: boolean) => Promise<void>;
  /** Default: this boot's. 32 hexadecimal digits. */
  readonly bootId?: string;
  /** Default: the program. */
  readonly dmsetup?: Dmsetup;
  /** Asked unless fencing is off. Default: what the configuration names. */
  readonly confirmFenced?: ConfirmFenced;
  /** `openLegSite()`. Absent: a dead leg is left to the operator. */
  readonly legSite?: LegSite;
  /** `listCorosyncNodes`. Absent, or without `legSite`: a failed log device is left to the operator. */
  readonly listNodes?: () => Promise<readonly number[]>;
}

/** What clustered logs use of their daemon. */
export interface ClusterDaemon {
  readonly config: DaemonConfig;
  /** For a log that is made now. */
  readonly lazyClear: () => LazyClearOptions;
  readonly logger: Logger;
  readonly allocateImage: (bytes: number) => Uint8Array;
  /** What outlives this process; null: nothing does. */
  readonly state: RuntimeState | null;
  readonly reply: LateReply;
  /** Asks for the repetition of a request that was left unanswered. */
  readonly again: (seq: number, port: number) => void;
  readonly send: (bytes: Uint8Array, port: number) => void;
  readonly onTickNeeded: () => void;
  /** Resolves when no read of the mirror with this log reaches a leg directly. */
  readonly stopDirectReads: (uuid: string) => Promise<void>;
}

/** What serves the clustered logs of a daemon. */
export interface ClusterService {
  readonly logs: ClusteredLogs;
  /** The nodes go on by themselves when a leg dies. */
  readonly tendsLegs: boolean;
  /** Null: fencing is off. */
  readonly fencing: Fencing | null;
  /**
   * Rejects if no group can be joined. With the uuid of a log whose table is being made, it also rejects if a
   * new mirror would have to wait for quorum.
   */
  readonly check: (uuid?: string) => Promise<void>;
  /**
   * Connects to corosync for the groups of these logs, and rehearses a join, so that the joins themselves are
   * short. Waits for a second at most, and never rejects.
   */
  prepare(uuids: readonly string[]): Promise<void>;
  /** All groups are being joined. Closes the connections that no log took. */
  joining(): void;
  /** No reload begins any more. The logs are closed one by one. */
  close(): void;
  /**
   * Like {@link close}, and resolves when this process is out of all groups, which see a daemon's death. All
   * logs are paused before.
   */
  leave(): Promise<void>;
}

export function openCluster(access: ClusterAccess, daemon: ClusterDaemon): ClusterService {
  const { config, logger, allocateImage, state, reply, again, send, onTickNeeded } = daemon;
  const reloader =
    config.cluster.reload === 'off'
      ? null
      : new Reloader(access.dmsetup ?? dmsetup, logger, access.legSite?.lock);
  const confirm = access.confirmFenced ?? confirmationOf(config.cluster);
  const fencing = (config.cluster.fencing ?? 'off') === 'off' ? null : new Fencing(confirm, state, logger);
  // Requests of users come from no mirror.
  const tendsLegs = reloader !== null && config.deadLegs !== 'hold' && !config.unsafeAcceptUserRequests;
  const site = tendsLegs ? (access.legSite ?? null) : null;
  const logs = new ClusteredLogs({
    joinGroup: keepingLibraries(access.joinGroup),
    bootId: access.bootId ?? readFileSync(BOOT_ID, 'latin1').trim().replaceAll('-', ''),
    lazyClear: daemon.lazyClear,
    allocateImage,
    state,
    reply,
    again,
    replyPair: latePairs(send),
    replyCount: lateCounts(send),
    onTickNeeded,
    onReloadNeeded: (host) => reloader?.want(host),
    onReloadUrgent: (host) => reloader?.hurry(host),
    onOutOfTouch: (uuid) => void daemon.stopDirectReads(uuid),
    fencing,
    careOf: (host, logDevice) =>
      site &&
      new LegCare({
        host,
        logDevice,
        site,
        kept: state?.note?.(host.uuid, 'legs') ?? null,
        graceMs: 1000 * (config.cluster.legGraceSeconds ?? LEG_GRACE_SECONDS_DEFAULT),
        unfenced: () => host.fence?.unfenced ?? [],
        isReloading: () => reloader?.isAt(host) === true,
        stopDirectReads: () => daemon.stopDirectReads(host.uuid),
        logger,
      }),
    standbyOf: standbysOf(access, daemon),
    logger,
  });
  let giveBack: Promise<() => void> | null = null;
  const joining = (): void => {
    void giveBack?.then((back) => back());
    giveBack = null;
  };
  const close = () => {
    reloader?.close();
    access.legSite?.close?.();
    joining();
  };
  return {
    logs,
    tendsLegs: site !== null,
    fencing,
    // The table of an existing mirror may be exchanged at any time: the mirror waits for quorum already, or
    // goes on. Its writes may wait for this table, so a group that works is proof enough.
    check: (uuid) =>
      uuid !== undefined && logs.takesPart(uuid)
        ? Promise.resolve()
        : access.check(uuid !== undefined && !logs.hasMirror(uuid)),
    prepare: async (uuids) => {
      const { joinGroup } = access;
      if (joinGroup.prepare === undefined || uuids.length === 0) return;
      giveBack = joinGroup.prepare([...new Set(uuids.map(groupNameOf))]);
      for (const kind of ['core', 'disk'] as const) tryOut(kind, logger);
      await within(giveBack, PREPARE_MS_MAX);
    },
    joining,
    close,
    leave: () => {
      close();
      return logs.leave();
    },
  };
}

/** A daemon that exchanges no tables has standbys too: it must not believe an outdated image either. */
function standbysOf(
  { legSite, listNodes }: ClusterAccess,
  { config, logger }: ClusterDaemon,
): ClusterParts['standbyOf'] {
  if (legSite === undefined || listNodes === undefined || config.unsafeAcceptUserRequests) return () => null;
  const files = new OutdatedLogs(config.stateDir ?? STATE_DIR, logger);
  return (host, care, logDevice) => {
    const device = legSite.search.look(logDevice).then(
      ({ identity }) => identity ?? '',
      () => '',
    );
    return new SharedStandby({ host, care, files, listNodes, device, logger });
  };
}

/**
 * The first join loads corosync's libraries, after the pages of all others were locked. Their pages are
 * locked some time later, because requests may wait for the join.
 */
function keepingLibraries(join: JoinGroup): JoinGroup {
  if (!collectsAlone()) return join;
  let kept = false;
  const joinAndKeep: JoinGroup = async (name, handlers) => {
    const group = await join(name, handlers);
    if (!kept) setTimeout(lockFilePages, LOCK_AFTER_MS).unref();
    kept = true;
    return group;
  };
  return Object.assign(joinAndKeep, join.prepare === undefined ? {} : { prepare: join.prepare });
}

function tryOut(kind: 'core' | 'disk', logger: Logger): void {
  try {
    rehearse(kind);
  } catch (error) {
    logger.debug({ err: error }, 'a rehearsal failed');
  }
}
