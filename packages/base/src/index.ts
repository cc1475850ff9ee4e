/**
 * What the packages of dmlog share that is not about storage: waiting, errors as text, files with limits.
 * It is no API: any of this may change in any release.
 *
 * @packageDocumentation
 */

export {
  forEachLimited,
  monotonicMs,
  POLL_MS,
  pollFor,
  retry,
  retryOn,
  serialQueue,
  sleep,
  timeoutsByKey,
  waitUntil,
  withTimeout,
} from './async.js';
export { compareText, isAllZeros } from './compare.js';
export { errorText, isOwnFault, plainErrorText, systemCode } from './errors.js';
export { linkOf, namesIn, readBootId, removeFile, textIn, writeWhole } from './files.js';
export { BYTES_MAX_DEFAULT, type FileLimit, FileLimitError, readLimitedFile } from './limited-file.js';
export { parseJson, parseToml } from './parse.js';
export { decodeText, readTextFile, readTextLines } from './text-file.js';
export { formatBytes, hex32, SECTOR_BYTES } from './units.js';
