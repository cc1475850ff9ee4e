import { POLL_MICROSECONDS_MAX } from '@dmlog/connector';
import * as z from 'zod';
import { LOG_LEVELS, type LogLevel } from '../base/logging.js';
import { parseHttpAddress } from './http-address.js';

/** All settings of a daemon, complete and validated. `loadConfig` makes it. */
export interface DaemonConfig {
  /** Directory for state that a restarted daemon finds again; on a tmpfs. Absolute. */
  readonly runtimeDir: string;
  /** Path of the control socket. Absolute. */
  readonly controlSocket: string;
  readonly logLevel: LogLevel;
  /**
   * Where the status page and the metrics are served: `127.0.0.1:9644`, or the path of a unix socket. Absent:
   * nowhere.
   */
  readonly http?: string;
  /**
   * Microseconds to poll for the next request after a reply; 0 is off. Absent: the transport decides by the
   * number of CPUs.
   */
  readonly pollMicroseconds?: number;
  /** Receive buffer to force, in bytes. Default `RECEIVE_BUFFER_BYTES` of @dmlog/connector. */
  readonly receiveBufferBytes: number;
  readonly lazyClear: LazyClearConfig;
  /** The most bytes of a mirror that are marked ahead of sequential writes. Absent or 0: none. */
  readonly markAheadBytes?: number;
  /** The most bytes a second that the daemon copies in the background of each mirror. Absent or 0: no limit. */
  readonly resyncRateMax?: number;
  /** The most bytes of a mirror with direct writes that may be hot. Absent or 0: none. */
  readonly hotBytesMax?: number;
  /** Labelled legs are made equal before a region's first write, even if they looked blank. Absent: false. */
  readonly assumeUsedDisks?: boolean;
  /** Only clusterd uses this. */
  readonly cluster: ClusterConfig;
  /**
   * Absolute path of the directory that outlives a power cut. It records the stale legs of mirrors with a
   * core log. Absent: `STATE_DIR`.
   */
  readonly stateDir?: string;
  /** What becomes of a mirror of this machine when a leg dies. Absent: `DEAD_LEGS_DEFAULT`. */
  readonly deadLegs?: DeadLegs;
  /** `auto` takes the batch transport where its native part loads, else the `netlink` package. */
  readonly transport: TransportChoice;
  /**
   * Serve requests of user processes too. For tests only. Any local user with a netlink socket could then
   * rewrite every log.
   */
  readonly unsafeAcceptUserRequests: boolean;
}

export interface LazyClearConfig {
  /** How long a cleared region stays dirty, in milliseconds; 0 is off. */
  readonly milliseconds: number;
  /** The most cleared regions of one log that stay dirty at a time. */
  readonly regionsMax: number;
}

export interface ClusterConfig {
  /**
   * Whether the daemon reloads this node's tables when the group waits for that. A dead node's regions are
   * not resynced before the reload. `off`: the operator reloads.
   */
  readonly reload: ClusterReload;
  /** Who confirms that a lost node cannot write any more. Absent or `off`: recovery does not wait for that. */
  readonly fencing?: FencingChoice;
  /** For `command`: a program that gets the node's id and the time of its loss, and confirms by exit code 0. */
  readonly fenceCommand?: string;
  /**
   * How long a leg that only some nodes reach stays out of the mirror. Absent: `LEG_GRACE_SECONDS_DEFAULT`.
   */
  readonly legGraceSeconds?: number;
}

export const LEG_GRACE_SECONDS_DEFAULT = 60;

export const FENCING_CHOICES = ['off', 'pacemaker', 'command', 'manual'] as const;
export type FencingChoice = (typeof FENCING_CHOICES)[number];

export const CLUSTER_RELOAD_CHOICES = ['dmsetup', 'off'] as const;
export type ClusterReload = (typeof CLUSTER_RELOAD_CHOICES)[number];
export const CLUSTER_RELOAD_DEFAULT: ClusterReload = 'dmsetup';

/**
 * `leave`: the mirror goes on without the leg, and the daemon takes the leg back when it works again. `hold`:
 * writes wait until the operator reloads the table.
 */
export const DEAD_LEGS_CHOICES = ['leave', 'hold'] as const;
export type DeadLegs = (typeof DEAD_LEGS_CHOICES)[number];
export const DEAD_LEGS_DEFAULT: DeadLegs = 'leave';

export const TRANSPORT_CHOICES = ['auto', 'batch', 'netlink'] as const;
export type TransportChoice = (typeof TRANSPORT_CHOICES)[number];
export const STATE_DIR = '/var/lib/dmlog';
/**
 * Matches the 3 s after which the kernel flushes its own clears (dm-log-userspace-base.c,
 * `queue_delayed_work(…, 3 * HZ)`).
 */
export const LAZY_CLEAR_MS_DEFAULT = 3000;
export const LAZY_CLEAR_REGIONS_DEFAULT = 65_536;
/** A crash costs at most this much extra copying: about two seconds of a hard disk. */
export const MARK_AHEAD_BYTES_DEFAULT = 256 * 2 ** 20;
/** A crash costs at most this much extra comparing: about eight seconds of a hard disk. */
export const HOT_BYTES_DEFAULT = 2 ** 30;

const absolutePath = z.string().regex(/^\/[^\0]*$/, 'must be an absolute path');

/** The keys of the file, all optional. The bounds only catch mistakes, and are no recommendations. */
export const FileSchema = z.strictObject({
  runtimeDir: absolutePath.optional(),
  controlSocket: absolutePath.optional(),
  logLevel: z.enum(LOG_LEVELS).optional(),
  http: z
    .string()
    .refine((text) => parseHttpAddress(text) !== null, {
      error: 'must be a loopback address with a port (127.0.0.1:9644), or the absolute path of a unix socket',
    })
    .optional(),
  pollMicroseconds: z.number().int().min(0).max(POLL_MICROSECONDS_MAX).optional(),
  // The kernel takes an int and doubles it (net/core/sock.c, __sock_set_rcvbuf: at most INT_MAX / 2).
  receiveBufferBytes: z.number().int().min(65_536).max(1_073_741_823).optional(),
  lazyClear: z
    .strictObject({
      // One hour.
      milliseconds: z.number().int().min(0).max(3_600_000).optional(),
      regionsMax: z.number().int().min(1).max(16_777_216).optional(),
    })
    .optional(),
  markAheadBytes: z
    .number()
    .int()
    .min(0)
    .max(2 ** 39)
    .optional(),
  resyncRateMax: z
    .number()
    .int()
    .min(0)
    .max(2 ** 40)
    .optional(),
  hotBytesMax: z
    .number()
    .int()
    .min(0)
    .max(2 ** 40)
    .optional(),
  assumeUsedDisks: z.boolean().optional(),
  cluster: z
    .strictObject({
      reload: z.enum(CLUSTER_RELOAD_CHOICES).optional(),
      fencing: z.enum(FENCING_CHOICES).optional(),
      fenceCommand: absolutePath.optional(),
      legGraceSeconds: z.number().int().min(0).max(31_536_000).optional(),
    })
    .refine(({ fencing, fenceCommand }) => (fencing === 'command') === (fenceCommand !== undefined), {
      path: ['fenceCommand'],
      error: 'goes with fencing = "command": set both, or neither',
    })
    .optional(),
  stateDir: absolutePath.optional(),
  deadLegs: z.enum(DEAD_LEGS_CHOICES).optional(),
  transport: z.enum(TRANSPORT_CHOICES).optional(),
});
export type FileConfig = z.infer<typeof FileSchema>;

/** The keys of the command line: some of the file's, flattened, and one that no file may set. */
export const FlagSchema = z.strictObject({
  runtimeDir: FileSchema.shape.runtimeDir,
  controlSocket: FileSchema.shape.controlSocket,
  logLevel: FileSchema.shape.logLevel,
  http: FileSchema.shape.http,
  pollMicroseconds: FileSchema.shape.pollMicroseconds,
  deadLegs: FileSchema.shape.deadLegs,
  transport: FileSchema.shape.transport,
  lazyClearMs: z.number().int().min(0).max(3_600_000).optional(),
  markAheadBytes: FileSchema.shape.markAheadBytes,
  unsafeAcceptUserRequests: z.boolean().optional(),
});
export type Flags = z.infer<typeof FlagSchema>;
