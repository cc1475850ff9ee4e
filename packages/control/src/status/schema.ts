/**
 * The status of a daemon. The schema is the contract of the control method `status`. Client and daemon may
 * differ in version, so the client validates the answer, and a new field must be optional or have a default.
 */

import * as z from 'zod';
import { LegStatus, SavedLegsSchema } from './legs.js';

const Count = z.number().int().min(0);
/** Runs of regions, first and last region of each. */
const RegionRuns = z.array(z.tuple([Count, Count]));

/** A node's view of a clustered log. */
export const ClusterStatus = z.object({
  /** This node's id in the cluster; null while it is not in the log's group. */
  nodeId: Count.nullable(),
  /** The ring of nodes that can reach each other, by its representative and its number. */
  ring: z.object({ nodeId: Count, seq: Count }).nullable(),
  quorate: z.boolean(),
  /** `introducing`, `founding`, `joining`, `active`, `out`; `none` while this node is not in the group. */
  phase: z.string(),
  /** The state of this node's mirror: `suspended`, `resuming`, `live`, `suspending`. */
  mirror: z.string(),
  /** Why the group does not let this node take part. */
  refusal: z.string().nullable(),
  /** Ordered messages applied since the log was founded. */
  position: Count,
  /**
   * 16 hexadecimal digits over that history: members with equal positions and digests hold equal states. Null
   * without a state.
   */
  digest: z.string().nullable(),
  /** The node that writes the image, and sends the state to joining nodes. */
  writer: Count.nullable(),
  /** Changes up to this position survive a crash of this node. Null: all do, or that is unknown. */
  committed: Count.nullable(),
  members: z.array(
    z.object({
      nodeId: Count,
      bootId: z.string(),
      /** `live`, `suspended`, or `absent`: its daemon does not take part, its kernel may still be writing. */
      presence: z.string(),
      /** Regions that its kernel may be writing. */
      marks: Count,
      /** Regions that only this node may recover. */
      leases: Count,
      /** The first marked regions, as runs. The list is truncated if it has fewer regions than `marks`. */
      markedRuns: RegionRuns.default([]),
      /** The same for `leases`. */
      leasedRuns: RegionRuns.default([]),
    }),
  ),
  /** Nodes whose tables have to be reloaded before suspect and given-up regions are resynced. */
  needReload: z.array(Count),
  /** Suspect regions: kernels treat them as in sync, although the legs may differ. */
  staleCount: Count,
  /** Regions that could not be recovered. */
  givenUpCount: Count,
  /** Whether this node is the one that writes the image at the moment. */
  keepsImage: z.boolean(),
  /** Messages that the group has not taken yet. */
  waitingMessages: Count,
  /**
   * Duration of the last join, from the request to taking part, with the transfer of state. Null before the
   * first join.
   */
  joinSeconds: z.number().min(0).nullable().default(null),
  /**
   * Duration of the last snapshot transfer, from its announcement until this node adopted it. Null if there
   * was none: the founder of a group needs none.
   */
  snapshotSeconds: z.number().min(0).nullable().default(null),
  /** Nodes that died or became unreachable without leaving the group, since this node joined. */
  vanished: z.array(Count).default([]),
  /** Why the nodes do not go on by themselves when a leg dies. Null: they do. */
  legsOff: z.string().nullable().optional(),
  /** Why I/O of this node waits because of a leg. */
  legTrouble: z.string().nullable().optional(),
  /** True while the nodes halt their mirrors to change the legs. Absent otherwise, and in older daemons. */
  changesLegs: z.boolean().optional(),
  /** True: this node's table is not known to have the legs that the other nodes use. */
  hasUnverifiedTable: z.boolean().optional(),
  /**
   * The writer's log device fails: the nodes are `agreeing` to go on, the log is in `memory`, or writes are
   * `held` for the reason `why`. `noted`: the device works, and this node does not trust its image yet.
   */
  logOutage: z
    .object({ state: z.enum(['agreeing', 'memory', 'held', 'noted']), why: z.string().nullable() })
    .optional(),
  /** Whether recovery waits until a lost node is fenced. Absent: an older daemon, which does not wait. */
  fencing: z.boolean().optional(),
  /** Lost nodes that may still write. No region is recovered meanwhile. */
  unfenced: z.array(Count).optional(),
  /** MemberCounters of @dmlog/cluster. */
  counters: z.record(z.string(), z.number()),
});
export type ClusterStatus = z.infer<typeof ClusterStatus>;

/** A leg or log device in a live table that does no I/O, as sysfs shows it. */
export const DeviceFault = z.object({
  /** `leg` or `log`. `mirror`: its own requests hang, and no device shows why. */
  role: z.string(),
  /** `major:minor` */
  device: z.string(),
  /** `sdb`, or a device-mapper name; empty where it is not known. */
  name: z.string(),
  /** `gone`: it was removed or is offline. `hangs`: it completes no request, and fails none. */
  kind: z.string(),
  /** Names the device at fault, which may lie below this one: `sdb was removed`. */
  why: z.string(),
  /** When it was noticed, ISO 8601. */
  since: z.string(),
});
export type DeviceFault = z.infer<typeof DeviceFault>;

/** A mirror with a file in `/etc/dmlog/mirrors.d`. */
export const DeclaredMirror = z.object({
  name: z.string(),
  /** A device of this name has a live table. */
  isUp: z.boolean(),
  /** False: the mirror is allowed to be down. */
  atBoot: z.boolean(),
});
export type DeclaredMirror = z.infer<typeof DeclaredMirror>;

/** What the daemon has done about a leg that failed a read. */
export const RepairStatus = z.object({
  /** `sdb` */
  leg: z.string(),
  /** The daemon is still scanning for bad sectors, or has found some that it could not rewrite yet. */
  isRunning: z.boolean(),
  /** Totals since this daemon began to serve the mirror. */
  repairedSectors: Count,
  /** Sectors that no leg can read now, and the first of them. */
  lostSectors: Count,
  firstLostSector: Count.optional(),
});
export type RepairStatus = z.infer<typeof RepairStatus>;

/** The read path of a mirror with direct reads. */
export const ReadsStatus = z.object({
  /**
   * `direct`: to `legs`. `indirect`: through the mirror, for the reason `why`. `closed`: they wait for the
   * mirror's next table. For a moment also `changing` or `unknown`.
   */
  path: z.string(),
  /** Names. The first is read until it fails. */
  legs: z.array(z.string()),
  why: z.string().optional(),
  /** Why the daemon cannot change the path. */
  failure: z.string().optional(),
  /** The same as the log's `repairs`. */
  repairs: z.array(RepairStatus),
});
export type ReadsStatus = z.infer<typeof ReadsStatus>;

/** The hot extents of a mirror with direct writes, on this machine. */
export const HotStatus = z.object({
  bytes: Count,
  /** Why no extent can become hot now. */
  why: z.string().optional(),
});
export type HotStatus = z.infer<typeof HotStatus>;

/** One of the log devices of a bare mirror that has several. */
export const LogCopyStatus = z.object({
  /** From its label. */
  id: z.string(),
  /** `sdb`, and `major:minor`, as last seen. Empty and null: this daemon has never seen it. */
  name: z.string(),
  deviceNumber: z.string().nullable(),
  /** `current`; `joining`: it is about to get the log; `missing`: it is away, or fails. */
  state: z.string(),
  /** When this daemon first found it not current, ISO 8601. */
  since: z.string().nullable(),
});
export type LogCopyStatus = z.infer<typeof LogCopyStatus>;

/** A `LogSummary` of @dmlog/log with what the daemon adds to it. */
export const LogStatus = z.object({
  uuid: z.string(),
  /** `0x` and 16 hexadecimal digits: a kernel pointer, which does not fit a double. */
  luid: z.string(),
  /** Device-mapper name of the mirror, where it is known. */
  dmName: z.string().nullable(),
  /** As the table says it: `core`, `disk`, `clustered-disk`, … */
  type: z.string(),
  /** `constructed`, `resuming`, `live`, `suspended`, `destroyed`. */
  state: z.string(),
  /** Length of the mirror target, in sectors of 512 bytes. */
  targetSectors: Count,
  regionSizeSectors: Count,
  regionCount: Count,
  /** Regions in which all legs agree. */
  inSyncCount: Count,
  /** Regions that are not clean: marked, held by lazy clear, or out of sync. */
  dirtyCount: Count,
  /** The region handed out for recovery, 0-based; null where there is none. */
  recovering: Count.nullable(),
  /** Path of the log device; null for `core`. */
  logDevice: z.string().nullable(),
  /** Of a log that has several devices. `logDevice` is their anchor then. */
  logCopies: z.array(LogCopyStatus).optional(),
  /** As in STATUS_INFO: A alive, D log device failed, F its flush failed; null without a log device. */
  deviceStatus: z.enum(['A', 'D', 'F']).nullable(),
  /**
   * Why the mirror needs another table, which copies the regions in doubt. Null, or absent in older daemons:
   * it needs none.
   *
   * - `lost-writes`: a leg failed a flush or a copy, and may lack writes.
   * - `first-leg`: the first leg may lack the data, so nothing is copied. Another leg has to come first.
   * - `reconnected`: the log's state is gone. The daemon reloads the table by itself.
   */
  needsTable: z.string().nullable().optional(),
  /** I/O of a labelled mirror waits for a leg or the witness. A reload would fail that I/O, or wait with it. */
  awaitsRepair: z.boolean().optional(),
  /**
   * Why the daemon distrusted the image at RESUME, so that everything is copied. Null or absent: it trusted
   * the image.
   */
  notBelieved: z.string().nullable().optional(),
  /**
   * The legs as the log device records them, if it does. The dirty regions include all that a missing leg
   * lacks.
   */
  legs: z.array(LegStatus).optional(),
  /** The log device that the mirror goes on without (empty: unknown), and since when, ISO 8601. */
  failedLog: z.object({ device: z.string(), since: z.string() }).optional(),
  /** Absent before the daemon's first check of this table's devices, and in older daemons. */
  deviceFaults: z.array(DeviceFault).optional(),
  /** How long no region has come into sync although some are not. Absent below half a minute. */
  resyncStalledSeconds: Count.optional(),
  /** Regions that the kernel has cleared and lazy clear keeps dirty. */
  lazyCount: Count,
  /** Totals since the log was created. */
  requests: Count,
  writes: Count,
  bytesWritten: Count,
  legFlushes: Count,
  legFlushFailures: Count,
  /** Regions that the kernel could not write to, or copy to, every leg. */
  legFailures: Count.default(0),
  /** Why the daemon has stopped its resync of this table. Absent: it has not. */
  copyFailure: z.string().optional(),
  /** Blocks that a copy of this daemon has skipped, and that were not written since. Absent: none. */
  lostBlocks: z.array(z.object({ sector: Count, sectors: Count })).optional(),
  /** Marks of regions that lazy clear still kept dirty: none of them cost a write, or a message. */
  lazyHits: Count.default(0),
  /** The legs that have failed a read. Absent: none, or an older daemon, which has only `reads.repairs`. */
  repairs: z.array(RepairStatus).optional(),
  /** Of mirrors with direct reads only. */
  reads: ReadsStatus.optional(),
  /** Of mirrors with direct writes only. */
  hot: HotStatus.optional(),
  /** Of clustered logs only. */
  cluster: ClusterStatus.optional(),
});
export type LogStatus = z.infer<typeof LogStatus>;

/**
 * `name`, the transport's totals (TransportStats of @dmlog/connector), `receiveBufferAskedBytes` and
 * `receiveBufferGrantedBytes` of its socket, and whatever else a transport reports.
 */
export const TransportStatus = z
  .object({ name: z.string() })
  .catchall(z.union([z.number(), z.string(), z.boolean()]));
export type TransportStatus = z.infer<typeof TransportStatus>;

/** A log that was not made, and why. */
export const Refusal = z.object({
  /** ISO 8601, UTC. */
  time: z.string(),
  uuid: z.string(),
  /** What the kernel sent: length of the target in sectors, log type and its arguments. */
  arguments: z.string(),
  /** The error that the kernel got, as a positive number. */
  errno: Count,
  message: z.string(),
});
export type Refusal = z.infer<typeof Refusal>;

/** The status of a daemon and of all its logs. */
export const DaemonStatus = z.object({
  version: z.string(),
  pid: z.number().int().min(1),
  uptimeSeconds: z.number().min(0),
  /** Milliseconds in which requests went unread during the hand-over to this daemon. Absent: no hand-over. */
  handOverGapMs: z.number().optional(),
  transport: TransportStatus,
  logs: z.array(LogStatus),
  /** True: the daemon lets a clustered mirror begin only with the legs that the other nodes use. */
  tendsSharedLegs: z.boolean().optional(),
  /** True: the daemon can grow a labelled mirror. */
  growsLabels: z.boolean().optional(),
  /** True: the daemon changes the legs and the length of a local labelled mirror, and knows `forgetLeg`. */
  changesLegs: z.boolean().optional(),
  /** True: the daemon lets no first write reach a labelled leg whose copy of the log has failed. */
  guardsFirstWrites: z.boolean().optional(),
  /** The newest version of labels that the daemon knows. Absent: it serves no labelled mirrors. */
  labelVersion: z.number().optional(),
  /** True: the daemon can keep a log on several devices. */
  copiesLogs: z.boolean().optional(),
  /** The last logs that were refused, oldest first. Absent: an older daemon. */
  refusals: z.array(Refusal).optional(),
  /** The state files in `stateDir`, whether their mirrors are up or not. Absent: there are none. */
  legNotes: z.array(SavedLegsSchema).optional(),
  /** As of the daemon's last poll, some seconds ago. Absent: none, or an older daemon. */
  declaredMirrors: z.array(DeclaredMirror).optional(),
});
export type DaemonStatus = z.infer<typeof DaemonStatus>;
