/** For the other packages of dmlog, which have the same version. Any of this may change in any release. */

export { isLvmUuid, mapperUuidOf, withLogDevice } from './device.js';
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
  hasDirectWrites,
  hotRangesOf,
  routedOuterLine,
  routesLines,
  withDirectWrites,
} from './direct-writes.js';
export {
  anchorCommand,
  anchoredMirror,
  anchorName,
  isLabelled,
  LABELLED,
  labelledMirrorOf,
  logUuidOf,
  withPermits,
} from './labelled.js';
export { isNumber, mangledName, parseDevices } from './lines.js';
export {
  anchoredDevices,
  anchoredLog,
  hasLogCopies,
  logAnchorLines,
  logAnchorName,
  logAnchorUuid,
} from './log-anchor.js';
export { dropStandIn, makeStandIn, STAND_IN_UUID, standInCommand, standInPath } from './mirror-legs.js';
export {
  type AfterFailedFlush,
  acknowledgesWithout,
  afterFailedFlush,
  isClustered,
  LOG_ARGUMENT_BYTES_MAX,
  LOG_COPIES,
  logArguments,
  logDeviceOf,
  PERMIT,
  withLegFirst,
  withLogOn,
  withoutSyncMode,
} from './mirror-line.js';
export { LEG_HEALTH_TEXTS } from './mirror-status.js';
export { withHealthyFirst } from './mirrors.js';
export { hasNeedsLog, NEEDS_LOG, withNeedsLog } from './needs-log.js';
export {
  devicesOf,
  mirrorsOf,
  reloadTable,
  uuidsOf,
} from './reload.js';
export { dmsetupIn } from './run.js';
export {
  NOT_FOUND,
  ProgramError,
  quoted,
  SHELLS,
  Shell,
  ShellPool,
  systemProgramEnvironment,
} from './shell.js';
export { loadAndResume, loadCommand, loadTable, resumeCommand, suspendCommand } from './switch-table.js';
