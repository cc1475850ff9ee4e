/**
 * Reads device-mapper tables, changes their mirrors, and loads whole tables again, by `dmsetup`. A device is
 * loaded as it is: all its segments, as writable as it was, with the log devices in use.
 *
 * @example
 * ```ts
 * import { dmsetup, reloadMirrors } from '@dmlog/device-mapper';
 *
 * for (const { name, outcome, error } of await reloadMirrors(dmsetup, 'LVM-x'))
 *   console.log(name, outcome, error?.message ?? '');
 * ```
 *
 * @packageDocumentation
 */

export * from './deprecated.js';
export { type DeviceState, type LiveDevice, readDevice, TableError } from './device.js';
export { parseLines } from './lines.js';
export { legsIn, type TableLeg, withLegs } from './mirror-legs.js';
export { formatMirrorLine, type MirrorLine, parseMirrorLine, type TableLog } from './mirror-line.js';
export {
  type LegHealth,
  type LogHealth,
  type MirrorLeg,
  type MirrorStatus,
  parseMirrorStatus,
} from './mirror-status.js';
export { completeLegsFirst, type LiveMirror, readMirrors } from './mirrors.js';
export { type ChangeLines, type Reload, reloadDevice, reloadMirrors } from './reload.js';
export { allTables, type Dmsetup, dmsetup, isDeviceAbsent } from './run.js';
