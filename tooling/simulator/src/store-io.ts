import type { Device } from './device.js';
import type { BlockWrite, LogDisk } from './log-disk.js';

/** A write that is on its way to a log device: blocks that it has not come to. */
export interface StoreWrite {
  readonly device: Device;
  readonly disk: LogDisk;
  readonly blocks: BlockWrite[];
}

/** What a store asks of the process that opened it. */
export interface StoreIo {
  /** Does it in a step of its own. */
  readonly later: (job: () => void) => void;
  readonly begins: (write: StoreWrite) => void;
  readonly ends: (write: StoreWrite) => void;
  /** Does it so many milliseconds later. */
  readonly after: (ms: number, job: () => void) => void;
  /** Flushes of legs that are under way: each ends when it is called. */
  readonly flushes: Set<() => void>;
  /** Promises may go on. */
  readonly unsettled: () => void;
}
