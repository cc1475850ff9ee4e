import type { BlockWrite, LogDisk } from './log-disk.js';
import type { Random } from './random.js';

/** A write that is on its way to a log device: blocks that it has not come to. */
export interface StoreWrite {
  /** Called for each block that has reached the medium. `isTorn`: as its machine died. */
  readonly onPut: (block: BlockWrite, isTorn: boolean) => void;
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
  readonly flushes: Set<(isHeard: boolean) => void>;
  /** Promises may go on. */
  readonly unsettled: () => void;
}

/** One for all: each error of its own would look at the stack. */
export const FAILURE = Object.assign(new Error('simulated I/O error'), { errno: 5, code: 'EIO' });

/** Puts the blocks on the medium in any order, each in a step of its own. */
export function writeBlocks(
  write: StoreWrite,
  io: StoreIo,
  random: Random,
  done: (error: Error | null) => void,
  nodeId = 0,
): void {
  const { disk, blocks } = write;
  io.begins(write);
  const step = (): void => {
    if (disk.failing || disk.cutFor.has(nodeId)) {
      io.ends(write);
      return done(FAILURE);
    }
    putAll({ ...write, blocks: blocks.splice(random.below(blocks.length), 1) });
    if (blocks.length > 0) return io.later(step);
    io.ends(write);
    io.later(() => done(null));
  };
  io.later(step);
}

/** Puts the blocks on the medium at once. */
export function putAll({ disk, blocks, onPut }: StoreWrite, isTorn = false): void {
  for (const block of blocks) {
    disk.put(block);
    onPut(block, isTorn);
  }
}

/** What a crash leaves of the blocks: any of them. True if some got there and others did not. */
export function tear(write: StoreWrite, random: Random): boolean {
  const blocks = write.blocks.filter(() => random.chance(0.5));
  putAll({ ...write, blocks }, true);
  return blocks.length > 0 && blocks.length < write.blocks.length;
}
