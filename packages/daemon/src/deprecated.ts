/** Names that a release has exported, and that are no part of this package's API any more. They stay. */

export {
  /** @deprecated Internal. */
  decodeText,
  /** @deprecated Internal. */
  errorText as reason,
  /** @deprecated Internal. */
  type FileLimit,
  /** @deprecated Internal. */
  formatBytes,
  /** @deprecated Internal. */
  readLimitedFile,
  /** @deprecated Internal. */
  readTextFile,
  /** @deprecated Internal. */
  readTextLines,
  /** @deprecated Internal. */
  SECTOR_BYTES,
  /** @deprecated Internal. */
  withTimeout as within,
} from '@dmlog/base';
export {
  /** @deprecated Use `alignedBuffer` of @dmlog/block-device. */
  alignedBuffer,
  /** @deprecated Use `BlockFacts` of @dmlog/block-device. */
  type BlockFacts,
  /** @deprecated Use `blockFacts` of @dmlog/block-device. */
  blockFacts,
  /** @deprecated Use `DeviceError` of @dmlog/block-device. */
  DeviceError,
  /** @deprecated Use `DeviceErrorCode` of @dmlog/block-device. */
  type DeviceErrorCode,
  /** @deprecated Use `deviceNumberOf` of @dmlog/block-device. */
  deviceNumberOf,
  /** @deprecated Use `holdersOf` of @dmlog/block-device. */
  holdersOf,
  /** @deprecated Use `LogDevice` of @dmlog/block-device. */
  LogDevice,
  /** @deprecated Use `LogDeviceOptions` of @dmlog/block-device. */
  type LogDeviceOptions,
  /** @deprecated Use `nodePathsOf` of @dmlog/block-device. */
  nodePathsOf,
  /** @deprecated Use `Runs` of @dmlog/block-device. */
  type Runs,
  /** @deprecated Use `SystemRoots` of @dmlog/block-device. */
  type SystemRoots,
  /** @deprecated Use `WriteCallback` of @dmlog/block-device. */
  type WriteCallback,
} from '@dmlog/block-device';
export {
  /** @deprecated Internal. */
  ALIGNED_BUFFER_BYTES_MAX,
  /** @deprecated Internal. */
  currentBoot,
  /** @deprecated Internal. */
  DEVICE_ERRNO,
  /** @deprecated Internal. */
  findLeg,
  /** @deprecated Internal. */
  holderNamesOf,
  /** @deprecated Internal. */
  type LegReturn,
  /** @deprecated Internal. */
  mayHaveLostWrites,
  /** @deprecated Internal. */
  type NamedLeg,
  /** @deprecated Internal. */
  SYSTEM_ROOTS,
  /** @deprecated Internal. */
  whyNotLeg,
} from '@dmlog/block-device/internal';
export {
  /** @deprecated Use `ClusterStatus` of @dmlog/control. */
  ClusterStatus,
  /** @deprecated Use `Condition` of @dmlog/control. */
  type Condition,
  /** @deprecated Use `ControlError` of @dmlog/control. */
  ControlError,
  /** @deprecated Use `ControlErrorCode` of @dmlog/control. */
  type ControlErrorCode,
  /** @deprecated Use `ControlStreamListener` of @dmlog/control. */
  type ControlStreamListener,
  /** @deprecated Use `conditionOf` of @dmlog/control. */
  conditionOf,
  /** @deprecated Use `controlRequest` of @dmlog/control. */
  controlRequest,
  /** @deprecated Use `controlStream` of @dmlog/control. */
  controlStream,
  /** @deprecated Use `DaemonStatus` of @dmlog/control. */
  DaemonStatus,
  /** @deprecated Use `DeclaredMirror` of @dmlog/control. */
  DeclaredMirror,
  /** @deprecated Use `DeviceFault` of @dmlog/control. */
  DeviceFault,
  /** @deprecated Use `DeviceTrouble` of @dmlog/control. */
  type DeviceTrouble,
  /** @deprecated Use `Display` of @dmlog/control. */
  type Display,
  /** @deprecated Use `deviceTroubles` of @dmlog/control. */
  deviceTroubles,
  /** @deprecated Use `formatStatus` of @dmlog/control. */
  formatStatus,
  /** @deprecated Use `LegStatus` of @dmlog/control. */
  LegStatus,
  /** @deprecated Use `LOG_EVENTS` of @dmlog/control. */
  LOG_EVENTS,
  /** @deprecated Use `LogEvent` of @dmlog/control. */
  type LogEvent,
  /** @deprecated Use `LogEventName` of @dmlog/control. */
  type LogEventName,
  /** @deprecated Use `LogRegions` of @dmlog/control. */
  type LogRegions,
  /** @deprecated Use `LogStatus` of @dmlog/control. */
  LogStatus,
  /** @deprecated Use `Settings` of @dmlog/control. */
  type Settings,
} from '@dmlog/control';
export {
  /** @deprecated Internal. */
  briefTable,
  /** @deprecated Internal. */
  CLIENT_IDLE_MS,
  /** @deprecated Internal. */
  CLIENTS_MAX,
  /** @deprecated Internal. */
  COLUMNS,
  /** @deprecated Internal. */
  CONFIG_DIR,
  /** @deprecated Internal. */
  CONTROL_TIMEOUT_MS,
  /** @deprecated Internal. */
  type Column,
  /** @deprecated Internal. */
  type ColumnName,
  /** @deprecated Internal. */
  chosenTable,
  /** @deprecated Internal. */
  conditionOfRow,
  /** @deprecated Internal. */
  deadDiskAdvice,
  /** @deprecated Internal. */
  downTroubles,
  /** @deprecated Internal. */
  EventWatch,
  /** @deprecated Internal. */
  type FencingTrouble,
  /** @deprecated Internal. */
  fencingTroubles,
  /** @deprecated Internal. */
  fittingTable,
  /** @deprecated Internal. */
  formatByNode,
  /** @deprecated Internal. */
  formatDirty,
  /** @deprecated Internal. */
  formatDuration,
  /** @deprecated Internal. */
  formatInSync,
  /** @deprecated Internal. */
  formatRuns,
  /** @deprecated Internal. */
  formatTable,
  /** @deprecated Internal. */
  formatUptime,
  /** @deprecated Internal. */
  knowsRegions,
  /** @deprecated Internal. */
  LEG_CHANGE_MS_MAX as WISH_MS_MAX,
  /** @deprecated Internal. */
  LINE_BYTES_MAX,
  /** @deprecated Internal. */
  LOG_IN_MEMORY,
  /** @deprecated Internal. */
  MAP_CELLS_MAX,
  /** @deprecated Internal. */
  missingAdvice,
  /** @deprecated Internal. */
  missingOf,
  /** @deprecated Internal. */
  nameOfRow,
  /** @deprecated Internal. */
  type Progress,
  /** @deprecated Internal. */
  printable,
  /** @deprecated Internal. */
  RESPONSE_BYTES_MAX,
  /** @deprecated Internal. */
  Refusal,
  /** @deprecated Internal. */
  type RegionMap,
  /** @deprecated Internal. */
  type RequestTotals,
  /** @deprecated Internal. */
  RUNTIME_DIR,
  /** @deprecated Internal. */
  type StatusRow,
  /** @deprecated Internal. */
  sinceWhen,
  /** @deprecated Internal. */
  standardDisplay,
  /** @deprecated Internal. */
  TransportStatus,
  /** @deprecated Internal. */
  truncate as cut,
  /** @deprecated Internal. */
  WATCH_MS,
  /** @deprecated Internal. */
  wrap,
} from '@dmlog/control/internal';
export {
  /** @deprecated Use `Dmsetup` of @dmlog/device-mapper. */
  type Dmsetup,
  /** @deprecated Use `dmsetup` of @dmlog/device-mapper. */
  dmsetup,
} from '@dmlog/device-mapper';
export {
  /** @deprecated Internal. */
  mirrorsOf,
  /** @deprecated Internal. */
  reloadTable,
  /** @deprecated Internal. */
  resumeCommand,
  /** @deprecated Internal. */
  STAND_IN_UUID,
  /** @deprecated Internal. */
  withoutSyncMode,
} from '@dmlog/device-mapper/internal';
export {
  /** @deprecated Use `FlapState` of @dmlog/legs. */
  type FlapState as Comebacks,
  /** @deprecated Use `legFailed` of @dmlog/legs. */
  legFailed,
  /** @deprecated Use `legSeen` of @dmlog/legs. */
  legSeen,
  /** @deprecated Use `NO_FLAPS` of @dmlog/legs. */
  NO_FLAPS as NO_COMEBACKS,
  /** @deprecated Use `staleReason` of @dmlog/legs. */
  staleReason,
} from '@dmlog/legs';
export {
  /** @deprecated Internal. */
  OUTDATED_LOG,
  /** @deprecated Internal. */
  UNREADABLE_LOG,
} from '@dmlog/legs/internal';
export {
  /** @deprecated Internal. */
  DeclaredMirrors,
  /** @deprecated Internal. */
  groupNameOf,
  /** @deprecated Internal. */
  openTableLock,
  /** @deprecated Internal. */
  TABLE_LOCK_PATH,
  /** @deprecated Internal. */
  type TableLock,
  /** @deprecated Internal. */
  withPluggedLegs,
  /** @deprecated Internal. */
  withTableLock,
} from '@dmlog/mirrors/internal';
export {
  /** @deprecated Internal. */
  type ControlMethod,
  /** @deprecated Internal. */
  ControlServer,
  /** @deprecated Internal. */
  type ControlServerOptions,
  /** @deprecated Internal. */
  ControlStream,
  /** @deprecated Internal. */
  STREAM_BACKLOG_BYTES_MAX,
} from './admin/control-server.js';
export type {
  /** @deprecated Internal. */
  DaemonAdmin as Operable,
} from './admin/daemon-admin.js';
export {
  /** @deprecated Internal. */
  SettingsChange,
} from './admin/live-settings.js';
export {
  /** @deprecated Internal. */
  FLUSH_MS_DEFAULT,
  /** @deprecated Internal. */
  operatorMethods,
} from './admin/methods.js';
export {
  /** @deprecated Internal. */
  poolIsBusy,
} from './base/end-process.js';
export {
  /** @deprecated Internal. */
  LifecycleError,
} from './base/errors.js';
export {
  /** @deprecated Internal. */
  EXIT_CODE_TEXTS,
  /** @deprecated Internal. */
  exitCodeOf,
} from './base/exit-codes.js';
export {
  /** @deprecated Internal. */
  LOG_BACKLOG_BYTES_MAX,
  /** @deprecated Internal. */
  LOG_LEVELS,
  /** @deprecated Internal. */
  type LogLevel,
} from './base/logging.js';
export {
  /** @deprecated Internal. */
  TICK_MS,
} from './base/ticker.js';
export type {
  /** @deprecated Internal. */
  ConfirmFenced,
} from './cluster/fencing/fencing.js';
export {
  /** @deprecated Internal. */
  type NodeDevices as LegSite,
  /** @deprecated Use `openNodeDevices`. */
  openNodeDevices as openLegSite,
} from './cluster/legs/node-devices.js';
export {
  /** @deprecated Internal. */
  type HttpAddress,
  /** @deprecated Internal. */
  parseHttpAddress,
} from './config/http-address.js';
export {
  /** @deprecated Internal. */
  flagName,
  /** @deprecated Internal. */
  parseConfig,
} from './config/load.js';
export {
  /** @deprecated Internal. */
  CLUSTER_RELOAD_CHOICES,
  /** @deprecated Internal. */
  CLUSTER_RELOAD_DEFAULT,
  /** @deprecated Internal. */
  type ClusterConfig,
  /** @deprecated Internal. */
  type ClusterReload,
  /** @deprecated Internal. */
  type Flags,
  /** @deprecated Internal. */
  LAZY_CLEAR_MS_DEFAULT,
  /** @deprecated Internal. */
  LAZY_CLEAR_REGIONS_DEFAULT,
  /** @deprecated Internal. */
  type LazyClearConfig,
  /** @deprecated Internal. */
  TRANSPORT_CHOICES,
  /** @deprecated Internal. */
  type TransportChoice,
} from './config/schema.js';
export {
  /** @deprecated Internal. */
  RESTORE_MS_MAX,
} from './daemon.js';
export {
  /** @deprecated Internal. */
  LEGS_MAX,
  /** @deprecated Internal. */
  LegFlusher,
  /** @deprecated Internal. */
  legsOf,
} from './devices/leg-flusher.js';
export {
  /** @deprecated Internal. */
  MapperControl,
  /** @deprecated Internal. */
  type MapperDevice,
} from './devices/mapper-control.js';
export type {
  /** @deprecated Internal. */
  ImageStore,
  /** @deprecated Internal. */
  Legs,
  /** @deprecated Internal. */
  OpenedStore,
} from './devices/opened-store.js';
export {
  /** @deprecated Internal. */
  allocateImage,
  /** @deprecated Internal. */
  openStore,
} from './devices/store.js';
export {
  /** @deprecated Internal. */
  goneDevices,
} from './health/device-watch.js';
export {
  /** @deprecated Internal. */
  type HttpOptions,
  /** @deprecated Internal. */
  HttpServer,
} from './http/server.js';
export type {
  /** @deprecated Internal. */
  KeptLog,
} from './logs/served-log.js';
export {
  /** @deprecated Internal. */
  daemonMetrics,
} from './metrics/daemon-metrics.js';
export {
  /** @deprecated Internal. */
  Metrics,
  /** @deprecated Internal. */
  type ReadSamples,
  /** @deprecated Internal. */
  type ReadValue,
  /** @deprecated Internal. */
  type Sample,
} from './metrics/metrics.js';
export type {
  /** @deprecated Internal. */
  BugSource,
} from './process/bugs.js';
export {
  /** @deprecated Internal. */
  acquireInstanceLock,
  /** @deprecated Internal. */
  INSTANCE_LOCK_NAME,
  /** @deprecated Internal. */
  type InstanceLock,
  /** @deprecated Internal. */
  type InstanceLockOptions,
} from './process/instance-lock.js';
export {
  /** @deprecated Internal. */
  type Listener,
  /** @deprecated Internal. */
  otherDaemonOf as rivalOf,
  /** @deprecated Internal. */
  otherListeners,
} from './process/other-daemons.js';
export {
  /** @deprecated Internal. */
  type PreflightRoots,
  /** @deprecated Internal. */
  preflight,
} from './process/preflight.js';
export {
  /** @deprecated Internal. */
  serveHttp,
} from './process/run.js';
export {
  /** @deprecated Internal. */
  ensureRuntimeDir,
  /** @deprecated Internal. */
  type RuntimeDir,
} from './process/runtime-dir.js';
export {
  /** @deprecated Internal. */
  openServiceManager,
  /** @deprecated Internal. */
  ServiceManager,
  /** @deprecated Internal. */
  STORED_NAME,
} from './process/service-manager.js';
export {
  /** @deprecated Internal. */
  HAND_OVER_SIGNAL,
  /** @deprecated Internal. */
  onStopSignals,
  /** @deprecated Internal. */
  type SignalSource,
  /** @deprecated Internal. */
  STOP_SIGNALS,
  /** @deprecated Internal. */
  type StopSignal,
} from './process/signals.js';
export {
  /** @deprecated Internal. */
  addCompletion,
} from './program/completion.js';
export {
  /** @deprecated Internal. */
  type ManualParts,
  /** @deprecated Internal. */
  manPage,
} from './program/man.js';
export {
  /** @deprecated Internal. */
  sizeThreadPool,
  /** @deprecated Internal. */
  THREAD_POOL_THREADS,
  /** @deprecated Internal. */
  writeAll,
} from './program/program.js';
export type {
  /** @deprecated Internal. */
  Served,
} from './requests/served.js';
export {
  /** @deprecated Internal. */
  type IoctlBinding,
  /** @deprecated Internal. */
  loadMappingBinding,
  /** @deprecated Internal. */
  type MappingBinding,
} from './state/binding.js';
export {
  /** @deprecated Internal. */
  type DecodedIdentity,
  /** @deprecated Internal. */
  decodeIdentity,
  /** @deprecated Internal. */
  encodeIdentity,
  /** @deprecated Internal. */
  HEAD_BYTES,
  /** @deprecated Internal. */
  IDENTITY_AREA_BYTES,
  /** @deprecated Internal. */
  type LogIdentity,
  /** @deprecated Internal. */
  STATE_VERSION,
} from './state/format.js';
export {
  /** @deprecated Internal. */
  RuntimeFile as StateFile,
} from './state/runtime-file.js';
export {
  /** @deprecated Internal. */
  RuntimeState,
  /** @deprecated Internal. */
  type RuntimeStateOptions,
} from './state/runtime-state.js';
export {
  /** @deprecated Internal. */
  inheritedPredecessor,
  /** @deprecated Internal. */
  type Predecessor,
} from './upgrade/predecessor.js';
export {
  /** @deprecated Internal. */
  type HandOverChannel,
  /** @deprecated Internal. */
  HandOverMessage,
  /** @deprecated Internal. */
  type HandOverStep,
  /** @deprecated Internal. */
  SUCCESSOR_VARIABLE,
} from './upgrade/protocol.js';
export type {
  /** @deprecated Internal. */
  DaemonHandOver,
  /** @deprecated Internal. */
  PreviousDaemon,
} from './upgrade/running-daemon.js';
export {
  /** @deprecated Internal. */
  giveWayToSuccessor,
  /** @deprecated Internal. */
  type SuccessorOptions,
} from './upgrade/successor.js';
