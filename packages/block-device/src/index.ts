/**
 * Linux block devices: direct I/O, their attributes in sysfs, their lasting identities, and what they hold.
 *
 * @packageDocumentation
 */

export { alignedBuffer } from './aligned.js';
export { blkidSignatures } from './blkid.js';
export * from './deprecated.js';
export { DeviceError, type DeviceErrorCode } from './errors.js';
export { LogDevice, type LogDeviceOptions } from './log-device.js';
export { persistentName } from './persistent-names.js';
export type { Content, Signature } from './signatures.js';
export {
  type BlockFacts,
  blockFacts,
  deviceNumberOf,
  holdersOf,
  identityOf,
  nodePathsOf,
  type SystemRoots,
} from './sysfs.js';
export type { Runs, WriteCallback } from './write-job.js';
