import type { SimulatedNetwork } from '@dmlog/cluster';
import type { DaemonConfig, ServeParts } from '@dmlog/daemon';
import type { MapperDevice, OpenedStore } from '@dmlog/daemon/internal';
import type { Coverage } from './coverage.js';
import type { Random } from './random.js';
import type { StoreIo } from './store-io.js';
import type { System, SystemUser } from './system/system.js';

/** What a daemon stands on: shared with, or owned by, its machine. */
export interface Ground {
  readonly nodeId: number;
  readonly clusterNetwork: SimulatedNetwork | null;
  /** A model of a log's devices as a whole, or a system in which the daemon's own code finds them. */
  readonly storage:
    | { readonly openStore: (path: string, io: StoreIo) => OpenedStore }
    | { readonly system: System };
  readonly random: Random;
  readonly coverage: Coverage;
  readonly bootId: string;
  readonly runtimeDir: string;
  readonly lazyClear: { readonly milliseconds: number; readonly regionsMax: number };
  readonly markAheadBytes: number;
  /** Absent: nothing is hot. */
  readonly hotBytesMax?: number;
  /** Absent: no limit. */
  readonly resyncRateMax?: number;
  readonly reload: 'dmsetup' | 'off';
  readonly nowMs: () => number;
  readonly toKernel: (bytes: Uint8Array) => void;
  readonly dmsetup: (args: readonly string[], input: string) => Promise<string>;
  /** Takes the lock of tables for a process, as `TableLock` does. Absent: there is no such lock. */
  readonly lockTables?: (taker: { readonly dead: boolean }) => (() => void) | null;
  /** How a process reaches the devices of direct reads. Absent: no mirror has them. */
  readonly readSiteOf?: (
    user: SystemUser & { readonly dead: boolean },
  ) => NonNullable<ServeParts['readDevices']>;
  /** For a `storage` without sysfs. Absent: no fsync fails, so the daemon needs no counters. */
  readonly trafficOf?: (user: SystemUser) => ServeParts['legTraffic'];
  readonly lettersOf?: (user: SystemUser) => ServeParts['hidesFailedLeg'];
  readonly eventsOf?: (user: SystemUser, uuid: string) => () => Promise<MapperDevice>;
  /** Asks the fence device about a node. Absent: fencing is off. */
  readonly askFence?: (nodeId: number, answer: (error: Error | null) => void) => void;
  /** All nodes of the cluster. Absent: a failed log device is left to the operator. */
  readonly nodeIds?: readonly number[];
  /**
   * For seeds that keep their course without {@link nodeIds}: both nodes of a split `two_node` cluster, or else none.
   * Only the nodelist keeps the halves from writing the labels together.
   */
  readonly splitNodeIds?: () => readonly number[];
  /** A new group member may be told of while others join. */
  readonly onJoin: () => void;
  /** Null where nobody listens. */
  readonly story: ((line: string) => void) | null;
  readonly fail: (error: unknown) => void;
  /** Something may be possible on the machine that was not before. */
  readonly stir: () => void;
}

/** The configuration of a daemon on this ground. */
export function configOf(ground: Ground): DaemonConfig {
  return {
    runtimeDir: ground.runtimeDir,
    controlSocket: `${ground.runtimeDir}/control`,
    logLevel: 'info',
    receiveBufferBytes: 1 << 20,
    lazyClear: ground.lazyClear,
    markAheadBytes: ground.markAheadBytes,
    hotBytesMax: ground.hotBytesMax ?? 0,
    resyncRateMax: ground.resyncRateMax ?? 0,
    cluster: { reload: ground.reload, fencing: ground.askFence === undefined ? 'off' : 'manual' },
    // No real directory can have this path, should a module ever lack its stand-in.
    stateDir: '/dev/null/state',
    // Without a system, tables name no legs.
    ...('system' in ground.storage ? {} : { deadLegs: 'hold' }),
    transport: 'auto',
    unsafeAcceptUserRequests: false,
  };
}
