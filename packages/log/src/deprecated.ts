/** Names that a release has exported, and that are no part of this package's API any more. They stay. */

export {
  /** @deprecated Internal. */
  countWithin,
} from './dirty-log.js';
export {
  /** @deprecated Internal. */
  RETRY_MS,
} from './disk/disk-core.js';
export {
  /** @deprecated Internal. */
  SUSPEND_FLUSH_MS_MAX,
} from './disk/drain.js';
export {
  /** @deprecated Internal. */
  LateReplies,
  /** @deprecated Internal. */
  WAITING_MAX,
} from './effects.js';
export {
  /** @deprecated Internal. */
  adoptBits,
  /** @deprecated Internal. */
  adoptHeader,
  /** @deprecated Internal. */
  BITMAP_OFFSET,
  /** @deprecated Internal. */
  blockOfRegion,
  /** @deprecated Internal. */
  collectDifferences,
  /** @deprecated Internal. */
  HEADER_BYTES,
  /** @deprecated Internal. */
  IMAGE_MAGIC,
  /** @deprecated Internal. */
  IMAGE_VERSION,
  /** @deprecated Internal. */
  stageBlock,
} from './image.js';
export {
  /** @deprecated Internal. */
  BOOT_BYTES,
  /** @deprecated Internal. */
  LEG_IDENTITY_BYTES,
  /** @deprecated Internal. */
  LEG_NAME_BYTES,
  /** @deprecated Internal. */
  type LegIdentity,
  /** @deprecated Internal. */
  RECORD_LEGS_MAX,
  /** @deprecated Internal. */
  recordFault,
} from './image-record.js';
export {
  /** @deprecated Internal. */
  changeLegs,
  /** @deprecated Internal. */
  describeImage,
  /** @deprecated Internal. */
  type ImageDoubt,
  /** @deprecated Internal. */
  type ImageRenewal,
  /** @deprecated Internal. */
  type ImageSubject,
  /** @deprecated Internal. */
  type ImageTrust as Belief,
  /** @deprecated Internal. */
  isCopying,
  /** @deprecated Internal. */
  judgeRecord,
  /** @deprecated Internal. */
  keepTrustedRegions as believeOwn,
  /** @deprecated Internal. */
  legsOfTable,
  /** @deprecated Internal. */
  type RecordVerdict,
  /** @deprecated Internal. */
  wholeLegs,
} from './image-subject.js';
export {
  /** @deprecated Internal. */
  DAEMON_VALUES as NOTES,
  /** @deprecated Internal. */
  DAEMON_VALUES_AT as NOTES_AT,
  /** @deprecated Internal. */
  type KeptValues,
  /** @deprecated Internal. */
  keepValues,
  /** @deprecated Internal. */
  readKeptValues,
} from './kept-record.js';
export {
  /** @deprecated Internal. */
  LAZY_CLEAR_DEFAULT,
  /** @deprecated Internal. */
  LazyClearTimer,
} from './lazy-clear-timer.js';
export {
  /** @deprecated Internal. */
  LazyClears,
} from './lazy-clears.js';
export {
  /** @deprecated Internal. */
  type LegOrder,
  /** @deprecated Internal. */
  type LegStanding,
  /** @deprecated Internal. */
  matchLegs,
  /** @deprecated Internal. */
  orderLegs,
} from './leg-order.js';
export {
  /** @deprecated Internal. */
  bodyBytes,
  /** @deprecated Internal. */
  CONTROL_BYTES,
  /** @deprecated Internal. */
  freshControl,
  /** @deprecated Internal. */
  KeptState,
  /** @deprecated Internal. */
  RECORD_VALUES,
  /** @deprecated Internal. */
  readRecord,
  /** @deprecated Internal. */
  SECTIONS_MAX,
} from './log-memory.js';
export {
  /** @deprecated Internal. */
  MarkAhead,
} from './mark-ahead.js';
export {
  /** @deprecated Internal. */
  REGION_COUNT_MAX,
  /** @deprecated Internal. */
  REGION_SIZE_SECTORS_MIN,
} from './parameters.js';
export {
  /** @deprecated Internal. */
  LOGS_MAX,
} from './registry.js';
export {
  /** @deprecated Internal. */
  isRegionRequest as asksOfRegions,
  /** @deprecated Internal. */
  startsWork,
} from './request-kinds.js';
export {
  /** @deprecated Internal. */
  findSavedLegs as findNote,
  /** @deprecated Internal. */
  isOutdated,
  /** @deprecated Internal. */
  type MirrorKey as NotedMirror,
  /** @deprecated Internal. */
  type SavedLegs as LegNote,
  /** @deprecated Internal. */
  withNewLegs as notedLegs,
} from './saved-legs.js';
export {
  /** @deprecated Internal. */
  digestChange,
  /** @deprecated Internal. */
  isWhole,
  /** @deprecated Internal. */
  SealedBitmap,
} from './sealed-bitmap.js';
export {
  /** @deprecated Internal. */
  CLEAR_BLOCKS_PER_WRITE_MAX,
  /** @deprecated Internal. */
  CLEAR_RUNS_PER_WRITE_MAX,
  /** @deprecated Internal. */
  ShadowImage,
} from './shadow-image.js';
export {
  /** @deprecated Internal. */
  CORE_SECTIONS,
} from './state-store.js';
