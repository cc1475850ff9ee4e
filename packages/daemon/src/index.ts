/**
 * What the dmlog daemons share: log devices and legs, control socket, configuration, logging, metrics, start
 * and end.
 *
 * @example
 * ```ts
 * import { alignedBuffer, LogDevice } from '@dmlog/daemon';
 *
 * const device = await LogDevice.open('/dev/vg0/log', { writable: false });
 * const header = alignedBuffer(4096);
 * await device.read(header, 0, 4096, 0);
 * await device.close();
 * ```
 *
 * @packageDocumentation
 */

export {
  type Dmsetup,
  dmsetup,
  mirrorsOf,
  reloadTable,
  resumeCommand,
  withoutSyncMode,
} from '@dmlog/device-mapper';
export {
  createLogger,
  LOG_BACKLOG_BYTES_MAX,
  LOG_LEVELS,
  type Logger,
  type LoggerOptions,
  type Logging,
  type LogLevel,
} from './base/logging.js';
export { TICK_MS } from './base/ticker.js';
export { within } from './base/within.js';
export type { ClusterAccess } from './cluster/access.js';
export { groupNameOf } from './cluster/group-name.js';
export { type LegSite, openLegSite } from './cluster-legs/site.js';
export { WISH_MS_MAX } from './cluster-legs/wish.js';
export { listCorosyncNodes } from './cluster-log/nodes.js';
export { briefTable, chosenTable, cut, fittingTable, wrap } from './command/brief-table.js';
export {
  COLUMNS,
  type Column,
  type ColumnName,
  conditionOfRow,
  nameOfRow,
  type Progress,
  type StatusRow,
} from './command/columns.js';
export { type CommandEnvironment, type Program, runCommand } from './command/command.js';
export { addCompletion } from './command/completion.js';
export { type Condition, conditionOf } from './command/condition.js';
export { type Display, standardDisplay } from './command/display.js';
export {
  formatByNode,
  formatBytes,
  formatDirty,
  formatDuration,
  formatInSync,
  formatRuns,
  formatTable,
  formatUptime,
  printable,
} from './command/format.js';
export { type ManualParts, manPage } from './command/man.js';
export { runProgram } from './command/program.js';
export { formatStatus } from './command/status-text.js';
export { sizeThreadPool, THREAD_POOL_THREADS } from './command/thread-pool.js';
export { writeAll } from './command/write-all.js';
export { ConfigError } from './config/errors.js';
export { type HttpAddress, parseHttpAddress } from './config/http-address.js';
export { type FileLimit, readLimitedFile } from './config/limited-file.js';
export { CONFIG_DIR, type ConfigSources, flagName, loadConfig, parseConfig } from './config/load.js';
export {
  CLUSTER_RELOAD_CHOICES,
  CLUSTER_RELOAD_DEFAULT,
  type ClusterConfig,
  type ClusterReload,
  type DaemonConfig,
  type Flags,
  LAZY_CLEAR_MS_DEFAULT,
  LAZY_CLEAR_REGIONS_DEFAULT,
  type LazyClearConfig,
  RUNTIME_DIR,
  TRANSPORT_CHOICES,
  type TransportChoice,
} from './config/schema.js';
export { decodeText, readTextFile, readTextLines } from './config/text-file.js';
export {
  CONTROL_TIMEOUT_MS,
  type ControlStreamListener,
  controlRequest,
  controlStream,
} from './control/client.js';
export { ControlError, type ControlErrorCode } from './control/errors.js';
export { EventWatch, LOG_EVENTS, type LogEvent, type LogEventName, WATCH_MS } from './control/events.js';
export type { Settings, SettingsChange } from './control/live-settings.js';
export { FLUSH_MS_DEFAULT, type LogRegions, operatorMethods } from './control/methods.js';
export type { Operable } from './control/operable.js';
export { CLIENT_IDLE_MS, CLIENTS_MAX, LINE_BYTES_MAX, RESPONSE_BYTES_MAX } from './control/protocol.js';
export { MAP_CELLS_MAX, type RegionMap } from './control/region-map.js';
export { type ControlMethod, ControlServer, type ControlServerOptions } from './control/server.js';
export { ControlStream, STREAM_BACKLOG_BYTES_MAX } from './control/stream.js';
export { ALIGNED_BUFFER_BYTES_MAX, alignedBuffer } from './device/aligned.js';
export {
  DEVICE_ERRNO,
  DeviceError,
  type DeviceErrorCode,
  mayHaveLostWrites,
  reason,
} from './device/errors.js';
export { currentBoot, findLeg, type NamedLeg, STAND_IN_UUID } from './device/found-legs.js';
export { type LegReturn, whyNotLeg } from './device/leg-content.js';
export { LEGS_MAX, LegFlusher, legsOf } from './device/legs.js';
export { LogDevice, type LogDeviceOptions } from './device/log-device.js';
export { type IoctlBinding, MapperControl, type MapperDevice } from './device/mapper-control.js';
export type { OpenedStore } from './device/opened-store.js';
export { allocateImage, openStore } from './device/store.js';
export {
  type BlockFacts,
  blockFacts,
  deviceNumberOf,
  holderNamesOf,
  holdersOf,
  nodePathsOf,
  SECTOR_BYTES,
  SYSTEM_ROOTS,
  type SystemRoots,
} from './device/sysfs.js';
export { openTableLock, TABLE_LOCK_PATH, type TableLock, withTableLock } from './device/table-lock.js';
export type { Runs, WriteCallback } from './device/write-job.js';
export type { ConfirmFenced } from './fencing/confirm.js';
export { DeclaredMirrors } from './health/declared.js';
export { goneDevices } from './health/device-watch.js';
export { downTroubles } from './health/words.js';
export { serveHttp } from './http/index.js';
export { type HttpOptions, HttpServer } from './http/server.js';
export { type Comebacks, legFailed, legSeen, NO_COMEBACKS } from './legs/comebacks.js';
export { withPluggedLegs } from './legs/plugged.js';
export { type LegStatus, missingOf, sinceWhen } from './legs/status.js';
export type { DeviceTrouble } from './legs/troubles.js';
export {
  deadDiskAdvice,
  LOG_IN_MEMORY,
  missingAdvice,
  OUTDATED_LOG,
  staleReason,
  UNREADABLE_LOG,
} from './legs/words.js';
export type { BugSource } from './lifecycle/bugs.js';
export { endProcess, poolIsBusy } from './lifecycle/end.js';
export { LifecycleError } from './lifecycle/errors.js';
export { EXIT_CODE_TEXTS, ExitCode, exitCodeOf } from './lifecycle/exit-codes.js';
export {
  type HandOverChannel,
  HandOverMessage,
  type HandOverStep,
  SUCCESSOR_VARIABLE,
} from './lifecycle/hand-over.js';
export {
  acquireInstanceLock,
  INSTANCE_LOCK_NAME,
  type InstanceLock,
  type InstanceLockOptions,
} from './lifecycle/instance-lock.js';
export { inheritedPredecessor, type Predecessor } from './lifecycle/predecessor.js';
export { type PreflightRoots, preflight } from './lifecycle/preflight.js';
export { type Listener, otherListeners, rivalOf } from './lifecycle/rivals.js';
export { type RunOptions, runDaemon } from './lifecycle/run.js';
export type {
  DaemonHandOver,
  PreviousDaemon,
  RunningDaemon,
  Serve,
  ServeStart,
} from './lifecycle/running-daemon.js';
export { ensureRuntimeDir, type RuntimeDir } from './lifecycle/runtime-dir.js';
export type { ServeParts } from './lifecycle/serve-parts.js';
export { openServiceManager, ServiceManager, STORED_NAME } from './lifecycle/service-manager.js';
export {
  HAND_OVER_SIGNAL,
  onStopSignals,
  type SignalSource,
  STOP_SIGNALS,
  type StopSignal,
} from './lifecycle/signals.js';
export { giveWayToSuccessor, type SuccessorOptions } from './lifecycle/successor.js';
export type { LogTypes, MakeLog } from './logs/local-logs.js';
export type { ImageStore, Legs, Served } from './logs/served.js';
export type { KeptLog } from './logs/served-log.js';
export { daemonMetrics } from './metrics/daemon-metrics.js';
export { Metrics, type ReadSamples, type ReadValue, type Sample } from './metrics/metrics.js';
export type { RequestTotals } from './requests/request-totals.js';
export { openRuntimeState, RESTORE_MS_MAX, serve } from './serve.js';
export { loadMappingBinding, type MappingBinding } from './state/binding.js';
export {
  type DecodedIdentity,
  decodeIdentity,
  encodeIdentity,
  HEAD_BYTES,
  IDENTITY_AREA_BYTES,
  type LogIdentity,
  STATE_VERSION,
} from './state/format.js';
export { RuntimeState, type RuntimeStateOptions } from './state/runtime-state.js';
export { StateFile } from './state/state-file.js';
export { type FencingTrouble, fencingTroubles } from './status/fencing-trouble.js';
export {
  ClusterStatus,
  DaemonStatus,
  type DeclaredMirror,
  type DeviceFault,
  knowsRegions,
  LogStatus,
  Refusal,
  TransportStatus,
} from './status/schema.js';
export { deviceTroubles } from './status/troubles.js';
