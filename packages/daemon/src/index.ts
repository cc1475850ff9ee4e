/**
 * Runs a daemon that answers the kernel's userspace dirty logs: singled, clusterd, or one with log types of
 * your own.
 *
 * @example
 * ```ts
 * import { runProgram, startDaemon } from '@dmlog/daemon';
 *
 * runProgram({
 *   name: 'mylogd',
 *   description: 'Serves dirty logs',
 *   version: '1.0.0',
 *   serve: (config, logger, start) => startDaemon(config, logger, {}, start),
 * });
 * ```
 *
 * @packageDocumentation
 */

export { endProcess } from './base/end-process.js';
export { ConfigError } from './base/errors.js';
export { ExitCode } from './base/exit-codes.js';
export { createLogger, type Logger, type LoggerOptions, type Logging } from './base/logging.js';
export { type ClusterAccess, clusterHost } from './cluster/cluster-host.js';
export { openNodeDevices } from './cluster/legs/node-devices.js';
export { listCorosyncNodes } from './cluster/log-device-failover/corosync-nodes.js';
export { type ConfigSources, loadConfig } from './config/load.js';
export type { DaemonConfig } from './config/schema.js';
export { type DaemonParts, openRuntimeState, startDaemon } from './daemon.js';
export * from './deprecated.js';
export type { LogTypes, MakeLog } from './logs/local-logs.js';
export { type RunOptions, runDaemon } from './process/run.js';
export { type CommandEnvironment, type Program, runCommand } from './program/command.js';
export { runProgram } from './program/program.js';
export { type ServeParts, serve } from './serve.js';
export type { RunningDaemon, Serve, ServeStart } from './upgrade/running-daemon.js';
