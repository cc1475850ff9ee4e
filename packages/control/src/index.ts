/**
 * Asks a running singled or clusterd for its status and events, and formats them for operators.
 *
 * @example
 * ```ts
 * import { Connection, conditionOf } from '@dmlog/control';
 *
 * const { status } = await new Connection().status();
 * for (const log of status.logs) console.log(log.dmName, conditionOf(log).text);
 * ```
 *
 * @packageDocumentation
 */

export { type ControlStreamListener, controlRequest, controlStream } from './client/client.js';
export { Connection, type ConnectionFlags } from './client/connection.js';
export { ControlError, type ControlErrorCode } from './client/protocol.js';
export { LOG_EVENTS, type LogEvent, type LogEventName } from './events/event-watch.js';
export type { LogRegions, Settings } from './status/answers.js';
export { type Condition, conditionOf } from './status/condition.js';
export { LegStatus } from './status/legs.js';
export { ClusterStatus, DaemonStatus, DeclaredMirror, DeviceFault, LogStatus } from './status/schema.js';
export type { DeviceTrouble } from './wording/advice.js';
export { formatStatus } from './wording/status-text.js';
export type { Display } from './wording/tables.js';
export { deviceTroubles } from './wording/troubles.js';
