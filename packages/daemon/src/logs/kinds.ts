import type { LogName, LogParameters } from '@dmlog/log';
import type { OpenedStore } from '../device/opened-store.js';
import type { StateFile } from '../state/state-file.js';
import type { Served } from './served.js';

/** What a log is made of, whether its table is new or an earlier daemon served it. */
export interface LogInit {
  readonly name: LogName;
  readonly parameters: LogParameters;
  /** The log device and the legs. Null for logs in memory. */
  readonly opened: OpenedStore | null;
  /** Unit of writes to the log device. Logs in memory do not use it. */
  readonly blockBytes: number;
  /** The kernel has used this log before. */
  readonly reconnected: boolean;
  /** The table's state that outlives this process. Null: none does. */
  readonly file: StateFile | null;
  /** The mirror's device-mapper name. */
  readonly findName: () => Promise<string | null>;
}

/** The same where an earlier daemon left the state. */
export interface FoundLogInit extends LogInit {
  readonly file: StateFile;
}

/** How logs come to be: those of this machine (`LocalLogs`), and those of a cluster (`ClusteredLogs`). */
export interface LogKind {
  /** Makes the log that a CTR asks for. */
  make(init: LogInit): Served;
  /** Makes a log as an earlier daemon left it, or says why its state cannot be used. */
  restore(init: FoundLogInit): Served | string;
  /**
   * Runs {@link restore} on a copy of the state, and discards the result. Code takes twenty times as long on
   * its first run, and requests would wait for it. Skips state larger than `bytesMax`. May throw, because the
   * old daemon still changes the state.
   */
  rehearse(init: FoundLogInit, bytesMax: number): void;
}
