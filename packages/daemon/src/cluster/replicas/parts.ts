import type { ClusteredLog, JoinGroup } from '@dmlog/cluster';
import type { LazyClearOptions } from '@dmlog/log';
import type { Logger } from '../../base/logging.js';
import type { LabelledLegs } from '../../devices/opened-store.js';
import type { IoTable } from '../../logs/device-io.js';
import type { Reloadable } from '../../logs/reloader.js';
import type { LateReply, Served } from '../../requests/served.js';
import type { CopyLimits } from '../../resync/copy-limits.js';
import type { RewriteListener } from '../../resync/copy-report.js';
import type { LostBlocks } from '../../resync/lost-blocks.js';
import type { LegTraffic } from '../../resync/write-drain.js';
import type { RuntimeState } from '../../state/runtime-state.js';
import type { Fencing } from '../fencing/fencing.js';
import type { FenceGate } from '../fencing/gate.js';
import type { LegHost } from '../legs/follower.js';
import type { LegCoordinator } from '../legs/leg-coordinator.js';
import type { SharedStandby } from '../log-device-failover/standby.js';
import type { IdleKernel } from '../resync/idle-kernel.js';
import type { SharedCopier } from '../resync/shared-copier.js';
import type { NodeGroup } from './node-group.js';
import type { UnknownKernels } from './unknown-kernels.js';

interface CoordinatedHost extends LegHost, Omit<Reloadable, keyof LegHost> {
  readonly fence: FenceGate | null;
  readonly kernels: UnknownKernels | null;
  readonly table: HostedLog | null;
}

/** The services that all replicas of a daemon share. */
export interface ClusterParts {
  /** Joins a group of corosync, or a simulated one. */
  readonly joinGroup: JoinGroup;
  /** Null: no founder asks other nodes, and this node answers none. */
  readonly nodeGroup: NodeGroup | null;
  /** This boot's id, 32 hexadecimal digits. */
  readonly bootId: string;
  /** The present settings, for a new log. */
  readonly lazyClear: () => LazyClearOptions;
  readonly allocateImage: (bytes: number) => Uint8Array;
  readonly copyLimits: CopyLimits;
  readonly lostBlocks: LostBlocks;
  readonly onRewritten?: RewriteListener | undefined;
  /** Null: the mirrors are not this machine's devices. */
  readonly traffic: () => LegTraffic | null;
  /** The runtime state. Null: there is none. */
  readonly state: RuntimeState | null;
  readonly reply: LateReply;
  /** Asks for the repetition of a request that was left unanswered, not put off. */
  readonly again: (seq: number, port: number) => void;
  readonly replyPair: (seq: number, port: number, first: number, second: number) => void;
  readonly replyCount: (seq: number, port: number, count: number) => void;
  /** Called when a replica wants ticks; often. */
  readonly onTickNeeded: () => void;
  /** Called when a log that was joining takes part in its group, or does not want to any more. */
  readonly onJoinEnded: () => void;
  /** Called after each step that ends with {@link Reloadable.wantsReload}; often. */
  readonly onReloadNeeded: (host: Reloadable) => void;
  /** Called when there is a new reason for a reload. */
  readonly onReloadUrgent: (host: Reloadable) => void;
  /** Called when this node can no longer learn which legs the others use. */
  readonly onIsolated: (uuid: string) => void;
  /** Called when a mirror is removed during its start. */
  readonly onStartRefused: (uuid: string, reason: string) => void;
  /** Resolves when the log knows of each leg that has failed a hot write. */
  readonly checkHotWrites: (uuid: string) => Promise<void>;
  /** Null: recovery does not wait for fencing. */
  readonly fencing: Fencing | null;
  /** For a replica with a log device. Null: its legs are left to the operator. */
  readonly coordinatorOf: (
    host: CoordinatedHost,
    logDevice: string,
    labelled?: LabelledLegs,
  ) => LegCoordinator | null;
  /** For a replica with a log device. Null: a failure of the log device is left to the operator. */
  readonly standbyOf: (
    host: LegHost,
    coordinator: LegCoordinator | null,
    logDevice: string,
  ) => SharedStandby | null;
  readonly logger: Logger;
}

/** A table that a replica works for. */
export interface HostedLog extends IoTable {
  readonly log: ClusteredLog;
  readonly reads?: Served['reads'];
  readonly hot?: Served['hot'];
  readonly kernel: IdleKernel;
  readonly copier?: SharedCopier | undefined;
}
