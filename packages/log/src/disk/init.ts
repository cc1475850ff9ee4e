import type { LazyClearOptions } from '../lazy-clear-timer.js';
import type { MemoryHome } from '../log-memory.js';
import type { LogParameters } from '../parameters.js';

export interface DiskLogInit {
  readonly parameters: LogParameters;
  /** `major:minor` of the log device, for STATUS_INFO. */
  readonly deviceNumber: string;
  /** Unit of writes in bytes: a multiple of the device's logical block, at most 4096. */
  readonly blockBytes: number;
  /**
   * Memory for the image, at least `imageBytes(regionCount, blockBytes)`; aligned as the device's I/O needs
   * it.
   */
  readonly image: Uint8Array;
  readonly lazyClear?: LazyClearOptions;
  /** The kernel already uses this log (a reconnect): the image is believed, even under `sync` or `nosync`. */
  readonly reconnected?: boolean;
  /** Where the state is kept for the next process. Default: nowhere. */
  readonly home?: MemoryHome | null;
}
