/** For the other packages of dmlog, which have the same version. Any of this may change in any release. */

export { ControlServer } from './admin/control-server.js';
export type { DaemonAdmin } from './admin/daemon-admin.js';
export { SettingsChange } from './admin/live-settings.js';
export { operatorMethods } from './admin/methods.js';
export { exitCodeOf } from './base/exit-codes.js';
export { LOG_LEVELS } from './base/logging.js';
export { parseHttpAddress } from './config/http-address.js';
export { parseConfig } from './config/load.js';
export { type LabelledDisks, openLabelledStore } from './devices/labelled-store.js';
export type { MapperDevice } from './devices/mapper-control.js';
export type { OpenedStore } from './devices/opened-store.js';
export { openStore } from './devices/store.js';
export { permitted } from './devices/table-permits.js';
export { goneDevices } from './health/device-watch.js';
export { HttpServer } from './http/server.js';
export { daemonMetrics } from './metrics/daemon-metrics.js';
export { serveHttp } from './process/run.js';
export { addCompletion } from './program/completion.js';
export { manPage } from './program/man.js';
export { THREAD_POOL_THREADS, writeAll } from './program/program.js';
export type { Served } from './requests/served.js';
export { loadMappingBinding } from './state/binding.js';
export { RuntimeState } from './state/runtime-state.js';
export type { PreviousDaemon } from './upgrade/running-daemon.js';
