/** Names that a release has exported, and that are no part of this package's API any more. They stay. */

export {
  /** @deprecated Internal. */
  isLvmUuid,
  /** @deprecated Internal. */
  mapperUuidOf,
  /** @deprecated Internal. */
  withLogDevice,
} from './device.js';
export {
  /** @deprecated Internal. */
  hasDirectReads,
  /** @deprecated Internal. */
  type InnerRole,
  /** @deprecated Internal. */
  indirectLine,
  /** @deprecated Internal. */
  innerName,
  /** @deprecated Internal. */
  innerUuid,
  /** @deprecated Internal. */
  isInnerUuid,
  /** @deprecated Internal. */
  mirrorNameOf,
  /** @deprecated Internal. */
  outerLine,
  /** @deprecated Internal. */
  readsLine,
  /** @deprecated Internal. */
  withDirectReads,
} from './direct-reads.js';
export {
  /** @deprecated Internal. */
  type DeviceLines,
  /** @deprecated Internal. */
  isNumber,
  /** @deprecated Internal. */
  mangledName,
  /** @deprecated Internal. */
  parseDependencies,
  /** @deprecated Internal. */
  parseDevices,
} from './lines.js';
export {
  /** @deprecated Internal. */
  dropStandIn,
  /** @deprecated Internal. */
  makeStandIn,
  /** @deprecated Internal. */
  STAND_IN_UUID,
  /** @deprecated Internal. */
  standInCommand,
  /** @deprecated Internal. */
  standInPath,
} from './mirror-legs.js';
export {
  /** @deprecated Internal. */
  acknowledgesWithout,
  /** @deprecated Internal. */
  asOldLog,
  /** @deprecated Internal. */
  isClustered,
  /** @deprecated Internal. */
  LOG_ARGUMENT_BYTES_MAX,
  /** @deprecated Internal. */
  logArguments,
  /** @deprecated Internal. */
  logDeviceOf,
  /** @deprecated Internal. */
  withLegFirst,
  /** @deprecated Internal. */
  withLogOn,
  /** @deprecated Internal. */
  withoutSyncMode,
} from './mirror-line.js';
export {
  /** @deprecated Internal. */
  hasLostWrites,
  /** @deprecated Internal. */
  LEG_HEALTH_TEXTS,
} from './mirror-status.js';
export {
  /** @deprecated Internal. */
  devicesOf,
  /** @deprecated Internal. */
  mirrorsOf,
  /** @deprecated Use `reloadDevice`. */
  reloadDevice as exchangeTable,
  /** @deprecated Internal. */
  reloadTable,
  /** @deprecated Internal. */
  uuidsOf,
} from './reload.js';
export {
  /** @deprecated Internal. */
  withoutUdevWait,
} from './run.js';
export {
  /** @deprecated Internal. */
  systemProgramEnvironment,
} from './shell.js';
export {
  /** @deprecated Internal. */
  loadCommand,
  /** @deprecated Internal. */
  resumeCommand,
} from './switch-table.js';
