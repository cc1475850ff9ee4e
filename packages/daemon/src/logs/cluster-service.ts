/** What a daemon and its cluster part know of each other. singled has these types, and none of the code. */

import type { LazyClearOptions } from '@dmlog/log';
import type { Logger } from '../base/logging.js';
import type { DaemonConfig } from '../config/schema.js';
import type { FailedReadListener } from '../failover/leg-probe.js';
import type { LateReply } from '../requests/served.js';
import type { CopyLimits } from '../resync/copy-limits.js';
import type { RewriteListener } from '../resync/copy-report.js';
import type { LostBlocks } from '../resync/lost-blocks.js';
import type { LegTraffic } from '../resync/write-drain.js';
import type { RuntimeState } from '../state/runtime-state.js';
import type { LogKind } from './log-factory.js';

/** What clustered logs use of their daemon. */
export interface ClusterDaemon {
  readonly config: DaemonConfig;
  /** The present settings, for a new log. */
  readonly lazyClear: () => LazyClearOptions;
  readonly logger: Logger;
  readonly allocateImage: (bytes: number) => Uint8Array;
  readonly copyLimits: CopyLimits;
  readonly lostBlocks: LostBlocks;
  readonly onRewritten?: RewriteListener | undefined;
  /** Absent: the mirrors are not this machine's devices. */
  readonly traffic?: (() => LegTraffic | null) | undefined;
  /** The runtime state. Null: there is none. */
  readonly state: RuntimeState | null;
  readonly reply: LateReply;
  /** Asks for the repetition of a request that was left unanswered. */
  readonly again: (seq: number, port: number) => void;
  readonly send: (bytes: Uint8Array, port: number) => void;
  readonly onTickNeeded: () => void;
  /** Resolves when no read of the mirror with this log reaches a leg directly. */
  readonly stopDirectReads: (uuid: string) => Promise<void>;
  /** Absent: only direct reads lead to a repair. */
  readonly onFailedRead?: FailedReadListener;
  /** The mirror was removed during its start. Its log is gone, so the daemon's status keeps the reason. */
  readonly onStartRefused: (uuid: string, reason: string) => void;
  /** Resolves when that log knows of each leg that has failed a hot write. */
  readonly checkHotWrites: (uuid: string) => Promise<void>;
}

/** What serves the clustered logs of a daemon. */
export interface ClusterService {
  readonly logs: LogKind & {
    /** All logs of the previous daemon were tried. `unserved`: uuids of those that were not found. */
    restored(unserved: ReadonlySet<string>): void;
    /** Resolves when no log is joining its group. */
    joined(): Promise<void>;
  };
  /** The nodes go on by themselves when a leg dies. */
  readonly tendsLegs: boolean;
  /** Null: fencing is off. */
  readonly fencing: {
    /** An operator confirms that the node cannot write. Returns the uuids of the logs that waited for it. */
    fenced(nodeId: number): string[];
  } | null;
  /**
   * Rejects if no group can be joined. With the uuid of a log whose table is being made, it also rejects if a
   * new mirror would have to wait for quorum.
   */
  readonly check: (uuid?: string) => Promise<void>;
  /**
   * Connects to corosync for the groups of these logs, and warms up the code of a join, so that the joins
   * themselves are short. Waits for a second at most, and never rejects.
   */
  prepare(uuids: readonly string[]): Promise<void>;
  /** All groups are being joined. Closes the connections that no log took. */
  joining(): void;
  /** A destroyed log still writes its image, and this process must stay in its group (rule: one writer per image). */
  hasLastWrites(): boolean;
  /** No further reload begins. The logs are closed one by one. */
  close(): void;
  /**
   * Like {@link close}, and resolves when this process has left all groups. They see that as a daemon's
   * death. Pause all logs first.
   */
  leave(): Promise<void>;
}
