/** For the other packages of dmlog, which have the same version. Any of this may change in any release. */

export { CONTROL_TIMEOUT_MS } from './client/client.js';
export { CONFIG_DIR, RUNTIME_DIR, socketIn, waitForDaemon } from './client/connection.js';
export {
  CLIENT_IDLE_MS,
  CLIENTS_MAX,
  ControlRequest,
  checkSocketPath,
  LEG_CHANGE_MS_MAX,
  LINE_BYTES_MAX,
  LineCutter,
  RESPONSE_BYTES_MAX,
  TOO_LONG,
} from './client/protocol.js';
export { EventWatch, WATCH_MS } from './events/event-watch.js';
export { MAP_CELLS_MAX, type RegionMap, type Requests, type RequestTotals } from './status/answers.js';
export { SavedLegsSchema } from './status/legs.js';
export {
  byName,
  isResyncing,
  keyOf,
  knowsRegions,
  missingCopiesOf,
  missingOf,
  type Progress,
  progressOf,
  sinceWhen,
} from './status/log-facts.js';
export type { LogCopyStatus } from './status/schema.js';
export {
  HotStatus,
  ReadsStatus,
  Refusal,
  RepairStatus,
  TransportStatus,
} from './status/schema.js';
export {
  deadDiskAdvice,
  LOG_IN_MEMORY,
  type LogOutage,
  logAdvice,
  missingAdvice,
  outageText,
} from './wording/advice.js';
export {
  COLUMNS,
  type Column,
  type ColumnName,
  conditionOfRow,
  nameOfRow,
  type StatusRow,
} from './wording/columns.js';
export { downTroubles, faultSentence } from './wording/faults.js';
export {
  formatByNode,
  formatDirty,
  formatDuration,
  formatInSync,
  formatRuns,
  formatTable,
  formatUptime,
  printable,
} from './wording/format.js';
export { COLUMNS_OF_LEGS, type LegRow, legRowsOf } from './wording/leg-rows.js';
export { lostBlockTroubles } from './wording/leg-troubles.js';
export { LATENCY_SAMPLES, quantile, type RequestRow, requestRows } from './wording/request-rows.js';
export { briefTable, chosenTable, fittingTable, standardDisplay, truncate, wrap } from './wording/tables.js';
export { type FencingTrouble, fencingTroubles } from './wording/troubles.js';
