/** For the other packages of dmlog, which have the same version. Any of this may change in any release. */

export { ALIGNED_BUFFER_BYTES_MAX } from './aligned.js';
export {
  listDirectory,
  readAttribute,
  tryAttribute,
} from './attributes.js';
export { isUnknownContent, unknownContent } from './blkid.js';
export {
  BLOCK_BYTES,
  type CopyFailure,
  type CopyJob,
  copyRange,
  piecesOf,
  type Range,
} from './copy-range.js';
export { closeDescriptor, O, syncDescriptor } from './descriptor.js';
export {
  type DeviceSample,
  mapperDirectories,
  type ReadAttributes,
  sampleDevice,
  type Traffic,
} from './device-samples.js';
export { openDirectDisk, openNumbered } from './direct-disk.js';
export { DEVICE_ERRNO, LostWritesError, mayHaveLostWrites } from './errors.js';
export { type LegReturn, whyNotLeg } from './leg-content.js';
export { currentBoot, findLeg, isSameDisk, type NamedLeg } from './leg-identity.js';
export { type LegIo, type LegPlace, openLegs, unreadableOf } from './leg-io.js';
export { type LegReader, openLeg, type ReadLegPlace } from './leg-reader.js';
export {
  compareLegs,
  type LegComparison,
  PLACE_BYTES,
  type Places,
  type SurveyedLeg,
  subjectOf,
  surveyLegs,
  surveyLine,
} from './leg-survey.js';
export { requireSize } from './log-device.js';
export { confirmLostBlock, failsOnly, isRewritten } from './lost-block.js';
export { canRead, canReadPage, findReadable, flushDevices, isUsable } from './missing-legs.js';
export { contentOf, HEAD_BYTES, TAIL_BYTES } from './signatures.js';
export {
  hasLeftSysfs,
  holderNamesOf,
  mapperHoldersOf,
  mirrorName,
  queueTraitsOf,
  readCountOf,
  readResyncThrottle,
  readsInFlightOf,
  SYSTEM_ROOTS,
  siblingsOf,
  stackedDevicesOf,
  writeCountOf,
  writesInFlightOf,
} from './sysfs.js';
