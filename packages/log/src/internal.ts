/** For the other packages of dmlog, which have the same version. Any of this may change in any release. */

export { countWithin } from './dirty-log.js';
export { writesPastFailedLog } from './disk/leg-record.js';
export {
  adoptBits,
  BITMAP_OFFSET,
  HEADER_BYTES,
  hasDirtyRegion,
  IMAGE_MAGIC,
  IMAGE_VERSION,
  isCopyImage,
  outdateHeader,
  toCopyImage,
  toPlainImage,
} from './image.js';
export {
  BOOT_BYTES,
  LEG_IDENTITY_BYTES,
  LEG_NAME_BYTES,
  type LegIdentity,
  RECORD_LEGS_MAX,
  RECORD_OFFSET,
  recordFault,
} from './image-record.js';
export {
  changeLegs,
  describeImage,
  distrustReason,
  type ImageDoubt,
  type ImageRenewal,
  type ImageSubject,
  type ImageTrust,
  isCopying,
  isUnproven,
  judgeRecord,
  keepTrustedRegions,
  legsOfTable,
  stopTrackingLegs,
  tableInBoot,
  wholeLegs,
  withoutNosync,
} from './image-subject.js';
export { DAEMON_VALUES, DAEMON_VALUES_AT, keepValues, readKeptValues } from './kept-record.js';
export { LazyClearTimer } from './lazy-clear-timer.js';
export { LazyClears } from './lazy-clears.js';
export { isComplete, type LegOrder, matchLegs, orderLegs, sourceFirst } from './leg-order.js';
export { bodyBytes, CONTROL_BYTES, freshControl, KeptState, readRecord } from './log-memory.js';
export { MarkAhead } from './mark-ahead.js';
export { REGION_COUNT_MAX, REGION_SIZE_SECTORS_MIN } from './parameters.js';
export { cachingRecordReader } from './record-cache.js';
export { areSameRuns, mergeRuns, type RegionRun, type RegionRuns, regionsIn } from './region-runs.js';
export { LOGS_MAX } from './registry.js';
export { isRegionRequest, startsWork } from './request-kinds.js';
export { findSavedLegs, isOutdated, type MirrorKey, type SavedLegs, withNewLegs } from './saved-legs.js';
export { digestChange, SealedBitmap } from './sealed-bitmap.js';
export { ShadowImage } from './shadow-image.js';
