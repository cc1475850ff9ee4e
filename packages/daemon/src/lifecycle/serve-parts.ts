import type { Transport, TransportOptions } from '@dmlog/connector';
import type { Dmsetup } from '@dmlog/device-mapper';
import type { LogRegistry } from '@dmlog/log';
import type { Logger } from '../base/logging.js';
import type { ClusterAccess } from '../cluster/access.js';
import type { DaemonConfig } from '../config/schema.js';
import type { OpenedStore } from '../device/opened-store.js';
import type { TableLock } from '../device/table-lock.js';
import type { LogTypes } from '../logs/local-logs.js';
import type { Served } from '../logs/served.js';
import type { ReadSite } from '../read-path/site.js';
import type { RuntimeState } from '../state/runtime-state.js';

/** What tests and tools may exchange: faults are injected here, never in the daemon itself. */
export interface ServeParts {
  readonly openTransport?: (options: TransportOptions) => Transport;
  readonly openStore?: (device: string) => Promise<OpenedStore>;
  /** Opens what outlives the process. Null: nothing does, as where the default cannot be had. */
  readonly openState?: (config: DaemonConfig, logger: Logger) => RuntimeState | null;
  /** How the groups of clustered logs are reached. Absent: clustered logs are refused. */
  readonly cluster?: ClusterAccess;
  /** Exchanges tables of local logs. Default: the program. */
  readonly dmsetup?: Dmsetup;
  /** Taken for exchanges by `dmsetup`, if that is given. */
  readonly tableLock?: TableLock;
  /** The devices of mirrors with direct reads. Default: this machine's. */
  readonly readSite?: ReadSite;
  /**
   * Log types besides `core` and `disk`, by their name in the table line. They live in memory and take the
   * arguments of `core`.
   */
  readonly logTypes?: LogTypes;
  /** The mirror's device-mapper name by its log's uuid and log device, or null. */
  readonly findName?: (uuid: string, logDeviceNumber: string | null) => Promise<string | null>;
  /** Handed the logs once, before there is any: to look at, not to change. */
  readonly inspect?: (logs: LogRegistry<Served>) => void;
}
