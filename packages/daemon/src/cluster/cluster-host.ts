import { readBootId, withTimeout } from '@dmlog/base';
import type { JoinGroup } from '@dmlog/cluster';
import { warmUpCluster } from '@dmlog/cluster/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { groupNameOf } from '@dmlog/mirrors/internal';
import { hasSingleThreadedGc, lockFilePages } from '../base/io-path.js';
import type { Logger } from '../base/logging.js';
import { LEG_GRACE_SECONDS_DEFAULT, STATE_DIR } from '../config/schema.js';
import { concurrentDmsetup } from '../devices/dmsetup.js';
import { permitted } from '../devices/table-permits.js';
import { deviceOf } from '../failover/tables.js';
import type { ClusterDaemon, ClusterService } from '../logs/cluster-service.js';
import { Reloader } from '../logs/reloader.js';
import { lateCounts, latePairs } from '../requests/late-values.js';
import { sharedRecord } from '../state/runtime-state.js';
import { type ConfirmFenced, confirmationOf, Fencing } from './fencing/fencing.js';
import { LegCoordinator } from './legs/leg-coordinator.js';
import { mirrorLengths } from './legs/mirror-length.js';
import { type NodeDevices, withLabelledLegs } from './legs/node-devices.js';
import { OutdatedLogs } from './log-device-failover/outdated-logs.js';
import { SharedStandby } from './log-device-failover/standby.js';
import { ClusteredLogs } from './replicas/clustered-logs.js';
import { NodeGroup } from './replicas/node-group.js';
import type { ClusterParts } from './replicas/parts.js';

/** How long a daemon waits for corosync before it takes over from another daemon. */
const PREPARE_MS_MAX = 1000;

const LOCK_AFTER_MS = 10_000;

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
  /** Called unless fencing is off. Default: the method that the configuration names. */
  readonly confirmFenced?: ConfirmFenced;
  /** `openNodeDevices()`. Absent: a dead leg is left to the operator. */
  readonly nodeDevices?: NodeDevices;
  /** @deprecated Use {@link nodeDevices}. */
  readonly legSite?: NodeDevices;
  /** `listCorosyncNodes`. Absent: no start waits for absent nodes, and a failed log device is left to the operator. */
  readonly listNodes?: () => Promise<readonly number[]>;
  /**
   * Join the group of all daemons, which needs {@link nodeDevices}. Absent: a labelled mirror may start beside a node
   * that has it up and no daemon.
   */
  readonly joinsNodeGroup?: boolean;
}

/** Lets a daemon serve clustered logs: its part `openCluster`. */
export const clusterHost =
  (access: ClusterAccess) =>
  (daemon: ClusterDaemon): ClusterService =>
    openCluster(access, daemon);

const nodeDevicesOf = (access: ClusterAccess): NodeDevices | undefined =>
  access.legSite ?? access.nodeDevices;

function openCluster(access: ClusterAccess, daemon: ClusterDaemon): ClusterService {
  const { config, logger, allocateImage, state, reply, again, send, onTickNeeded } = daemon;
  const nodeDevices = nodeDevicesOf(access);
  const reloader =
    config.cluster.reload === 'off'
      ? null
      : new Reloader(permitted(access.dmsetup ?? concurrentDmsetup), logger, nodeDevices?.lock);
  const confirm = access.confirmFenced ?? confirmationOf(config.cluster);
  // Pacemaker starts no resource beside an unfenced node, and knows which nodes have left cleanly.
  const nodes = {
    listNodes: access.listNodes ?? null,
    fencesBeforeStart: config.cluster.fencing === 'pacemaker',
  };
  const fencing =
    (config.cluster.fencing ?? 'off') === 'off' ? null : new Fencing(confirm, nodes, state, logger);
  // Requests of user processes come from no mirror, so there are no legs to manage.
  const tendsLegs = reloader !== null && config.deadLegs !== 'hold' && !config.unsafeAcceptUserRequests;
  const devices = tendsLegs ? (nodeDevices ?? null) : null;
  const lengthOf = mirrorLengths((uuid) => sharedRecord(state, uuid, 'length'));
  const joinGroup = lockingLibraries(access.joinGroup);
  const ask = nodeDevices?.ask ?? access.dmsetup;
  const nodeGroup =
    access.joinsNodeGroup === true && ask !== undefined
      ? new NodeGroup({ joinGroup, deviceOf: (uuid) => deviceOf(ask, uuid) })
      : null;
  const logs = new ClusteredLogs({
    joinGroup,
    nodeGroup,
    bootId: access.bootId ?? readBootId().replaceAll('-', ''),
    lazyClear: daemon.lazyClear,
    allocateImage,
    state,
    reply,
    again,
    replyPair: latePairs(send),
    replyCount: lateCounts(send),
    onTickNeeded,
    copyLimits: daemon.copyLimits,
    lostBlocks: daemon.lostBlocks,
    onRewritten: daemon.onRewritten,
    traffic: daemon.traffic ?? (() => null),
    onReloadNeeded: (host) => reloader?.want(host),
    onReloadUrgent: (host) => reloader?.resetDelay(host),
    onIsolated: (uuid) => void daemon.stopDirectReads(uuid),
    onStartRefused: daemon.onStartRefused,
    checkHotWrites: daemon.checkHotWrites,
    fencing,
    coordinatorOf: (host, logDevice, labelled) => {
      // Nobody else can change the legs of a labelled mirror, so any reload would copy from a failed first leg.
      const mirrorDevices =
        labelled === undefined ? devices : nodeDevices && withLabelledLegs(nodeDevices, labelled);
      if (mirrorDevices == null) return null;
      return new LegCoordinator({
        host,
        logDevice,
        devices: mirrorDevices,
        kept: sharedRecord(state, host.uuid, 'legs'),
        length: lengthOf(host.uuid),
        graceMs: 1000 * (config.cluster.legGraceSeconds ?? LEG_GRACE_SECONDS_DEFAULT),
        unfenced: () => host.fence?.unfenced ?? [],
        awaited: () => host.kernels?.awaited ?? [],
        isReloading: () => reloader?.isReloading(host) === true,
        canCopy: () => host.table?.copier?.isAble === true,
        stopDirectReads: () => daemon.stopDirectReads(host.uuid),
        onFailedRead: daemon.onFailedRead,
        logger,
      });
    },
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
    nodeGroup?.close();
    nodeDevices?.close?.();
    joining();
  };
  return {
    logs,
    tendsLegs: devices !== null,
    fencing,
    // The table of an existing mirror may be reloaded at any time: the mirror waits for quorum already, or
    // goes on. Its writes may wait for this table, so a group that works is proof enough.
    check: (uuid) =>
      uuid !== undefined && logs.takesPart(uuid)
        ? Promise.resolve()
        : access.check(uuid !== undefined && !logs.hasMirror(uuid)),
    prepare: async (uuids) => {
      if (joinGroup.prepare === undefined || uuids.length === 0) return;
      giveBack = joinGroup.prepare([...new Set(uuids.map(groupNameOf))]);
      for (const kind of ['core', 'disk'] as const) tryWarmUp(kind, logger);
      await withTimeout(giveBack, PREPARE_MS_MAX);
    },
    joining,
    close,
    hasLastWrites: () => logs.hasLastWrites,
    leave: () => {
      close();
      return logs.leave();
    },
  };
}

/** A daemon without failover has standbys too, because it must not trust an outdated image either. */
function standbysOf(access: ClusterAccess, { config, logger }: ClusterDaemon): ClusterParts['standbyOf'] {
  const [nodeDevices, { listNodes }] = [nodeDevicesOf(access), access];
  if (nodeDevices === undefined || listNodes === undefined || config.unsafeAcceptUserRequests)
    return () => null;
  const files = new OutdatedLogs(config.stateDir ?? STATE_DIR, logger);
  return (host, coordinator, logDevice) => {
    const device = nodeDevices.search.look(logDevice).then(
      ({ identity }) => identity ?? '',
      () => '',
    );
    return new SharedStandby({ host, coordinator, files, listNodes, device, logger });
  };
}

/**
 * The first join loads corosync's libraries, after the pages of all others were locked. Their pages are
 * locked some time later, because requests may wait for the join.
 */
function lockingLibraries(join: JoinGroup): JoinGroup {
  if (!hasSingleThreadedGc()) return join;
  let kept = false;
  const joinAndLock: JoinGroup = async (name, handlers) => {
    const group = await join(name, handlers);
    if (!kept) setTimeout(lockFilePages, LOCK_AFTER_MS).unref();
    kept = true;
    return group;
  };
  return Object.assign(joinAndLock, join.prepare === undefined ? {} : { prepare: join.prepare });
}

function tryWarmUp(kind: 'core' | 'disk', logger: Logger): void {
  try {
    warmUpCluster(kind);
  } catch (error) {
    logger.debug({ err: error }, 'a warm-up failed');
  }
}
