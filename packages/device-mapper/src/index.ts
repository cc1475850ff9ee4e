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
export { type DeviceState, type LiveDevice, readDevice, TableError, withLogDevice } from './device.js';
export {
  hasDirectReads,
  type InnerRole,
  indirectLine,
  innerName,
  innerUuid,
  isInnerUuid,
  mirrorNameOf,
  outerLine,
  readsLine,
  withDirectReads,
} from './direct-reads.js';
export {
  type DeviceLines,
  isNumber,
  mangledName,
  parseDependencies,
  parseDevices,
  parseLines,
} from './lines.js';
export {
  dropStandIn,
  legsIn,
  makeStandIn,
  STAND_IN_UUID,
  standInCommand,
  standInPath,
  type TableLeg,
  withLegs,
} from './mirror-legs.js';
export {
  acknowledgesWithout,
  asOldLog,
  formatMirrorLine,
  isClustered,
  LOG_ARGUMENT_BYTES_MAX,
  logArguments,
  logDeviceOf,
  type MirrorLine,
  parseMirrorLine,
  type TableLog,
  withLegFirst,
  withLogOn,
  withoutSyncMode,
} from './mirror-line.js';
export {
  hasLostWrites,
  LEG_HEALTH_TEXTS,
  type LegHealth,
  type LogHealth,
  type MirrorLeg,
  type MirrorStatus,
  parseMirrorStatus,
} from './mirror-status.js';
export { completeLegsFirst, type LiveMirror, readMirrors } from './mirrors.js';
export { isLvmUuid, mapperUuidOf } from './owner.js';
export {
  type ChangeLines,
  devicesOf,
  exchangeTable,
  loadCommand,
  mirrorsOf,
  type Reload,
  reloadMirrors,
  reloadTable,
  resumeCommand,
  uuidsOf,
} from './reload.js';
export {
  allTables,
  type Dmsetup,
  dmsetup,
  isDeviceAbsent,
  systemProgramEnvironment,
  withoutUdevWait,
} from './run.js';
