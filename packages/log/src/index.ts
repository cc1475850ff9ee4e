/**
 * A device-mapper dirty log as a pure state machine: state and request in, state and *effects* out. No I/O,
 * no clock, no randomness: the caller performs the effects and reports their ends.
 *
 * @example
 * ```ts
 * import { CoreLog, Effects, parseConstructor } from '@dmlog/log';
 * import { FrameView } from '@dmlog/protocol';
 *
 * const log = new CoreLog(parseConstructor('16384 core 1024'));
 * const effects = new Effects();
 * const view = new FrameView(arena);
 * if (view.decode(0, length) === 0) {
 *   effects.reset();
 *   log.request(view, port, effects); // effects.reply says how to answer
 * }
 * ```
 * @packageDocumentation
 */

export { CoreLog } from './core-log.js';
export * from './deprecated.js';
export type { DirtyLog, LogState, LogSummary, NeedsTable } from './dirty-log.js';
export type { DiskLogInit } from './disk-log.js';
export { DiskLog } from './disk-log.js';
export { Effects, ReplyKind } from './effects.js';
export {
  ImageError,
  type ImageHeader,
  type ImageVerdict,
  imageBytes,
  isCleanIn,
  judgeHeader,
  readHeader,
  writeHeader,
} from './image.js';
export {
  type FoundLeg,
  type ImageRecord,
  type RecordedLeg,
  type RecordedLegs,
  readImageRecord,
  writeImageRecord,
} from './image-record.js';
export type { LazyClearOptions } from './lazy-clear-timer.js';
export type { LogMemory, MemoryHome, Section } from './log-memory.js';
export {
  ConstructorError,
  type ConstructorOptions,
  type LogParameters,
  parseConstructor,
  type SyncMode,
} from './parameters.js';
export { type LogName, LogRegistry } from './registry.js';
