import { requireSize } from '@dmlog/block-device/internal';
import { imageBytes, type LogName, type LogParameters, type LogRegistry, parseConstructor } from '@dmlog/log';
import type { Logger } from '../base/logging.js';
import { type AnchorKind, closeStore, type OpenedStore } from '../devices/opened-store.js';
import type { Served } from '../requests/served.js';
import type { RuntimeFile } from '../state/runtime-file.js';
import { refuseMoved, refuseSharing } from './ctr-checks.js';
import { blockBytesFor, refuseForeignImage } from './image-fit.js';
import type { LogTypes } from './local-logs.js';

export interface LogFactoryInit {
  /** The logs that are served. */
  readonly logs: LogRegistry<Served>;
  readonly local: LogKind;
  /** Null: clustered logs are refused. */
  readonly clustered: LogKind | null;
  readonly logTypes: LogTypes;
  /**
   * Opens a log device by path or `major:minor`; rejects with an error that has a positive `errno` and says
   * what to do.
   */
  readonly openStore: (device: string, anchorOf?: AnchorKind) => Promise<OpenedStore>;
  readonly allocateImage: (bytes: number) => Uint8Array;
  /** The mirror's device-mapper name by its log's uuid and log device, or null. */
  readonly findName: (uuid: string, logDeviceNumber: string | null) => Promise<string | null>;
  /** Throws if the daemon cannot keep a read path. */
  readonly requireReadPaths: () => void;
  readonly logger: Logger;
}

/** The steps that CTR and a daemon restart share: they turn a table's arguments into the parts of its log. */
export class LogFactory {
  readonly #init: LogFactoryInit;
  /** Fulfilled by {@link begun}. */
  readonly #beginning: Promise<void>;
  #begin: () => void = () => {};

  constructor(init: LogFactoryInit) {
    this.#init = init;
    this.#beginning = new Promise((resolve) => {
      this.#begin = resolve;
    });
  }

  /**
   * Requests are answered now. Names of mirrors are looked up only from now on, as they are just for display.
   */
  begun(): void {
    this.#begin();
  }

  /** @throws ConstructorError that names the argument. */
  parse(text: string): LogParameters {
    const { clustered, logTypes } = this.#init;
    const options = { clustered: clustered !== null, memoryTypes: [...logTypes.keys()] };
    const parameters = parseConstructor(text, options);
    if (parameters.directReads) this.#init.requireReadPaths();
    return parameters;
  }

  kindOf({ clustered }: LogParameters): LogKind {
    return (clustered ? this.#init.clustered : null) ?? this.#init.local;
  }

  /** All that a log is made of but its runtime file. */
  partsOf(
    name: LogName,
    parameters: LogParameters,
    opened: OpenedStore | null,
    reconnected: boolean,
  ): Omit<LogInit, 'file'> {
    const blockBytes = opened === null ? 0 : blockBytesFor(parameters, opened);
    const deviceNumber = opened?.kernelName == null ? null : opened.store.deviceNumber;
    const findName = async (): Promise<string | null> => {
      await this.#beginning;
      return this.#init.findName(name.uuid, deviceNumber);
    };
    return { name, parameters, opened, blockBytes, reconnected, findName };
  }

  /** Opens and checks the log device (rule: bad arguments fail at CTR). Null for logs in memory. */
  async open(name: LogName, parameters: LogParameters, reconnected: boolean): Promise<OpenedStore | null> {
    if (parameters.device === null) return null;
    const opened = await this.openUnshared(parameters, reconnected);
    try {
      refuseSharing(name, opened, this.#init);
      if (!reconnected) await refuseMoved(name, parameters, opened, this.#init);
      return opened;
    } catch (error) {
      closeStore(opened);
      throw error;
    }
  }

  /** Like {@link open}, without the checks against served logs. For a daemon that serves none yet. */
  async openUnshared(parameters: LogParameters, reconnected: boolean): Promise<OpenedStore> {
    const device = parameters.device as string;
    const anchorOf = parameters.labelled ? 'labelled' : parameters.logCopies && 'log_copies';
    const opened = await this.#init.openStore(device, anchorOf);
    try {
      if (opened.store.labelled !== undefined) return opened;
      const needed = imageBytes(parameters.regionCount, opened.logicalBlockBytes);
      requireSize(device, opened.sizeBytes, needed, `${parameters.regionCount} regions need`);
      // Labelled log devices are exempt: their labels prove the format.
      if (anchorOf === undefined && (parameters.syncMode === 'default' || reconnected))
        await refuseForeignImage(parameters, opened, this.#init);
      return opened;
    } catch (error) {
      closeStore(opened);
      throw error;
    }
  }
}

/** A key that is unique to one table's log. */
export function keyOf({ uuid, luidLow, luidHigh }: LogName): string {
  return `${uuid} ${luidHigh}:${luidLow}`;
}

/** Whether this result of {@link keyOf} names a table with that uuid. */
export const isKeyOf = (uuid: string, key: string): boolean => key.slice(0, key.lastIndexOf(' ')) === uuid;

/** Why the state of a log does not fit its device, or null. */
export function blocksProblem(
  { opened, blockBytes }: Omit<LogInit, 'file'>,
  file: RuntimeFile,
): string | null {
  if (opened === null || blockBytes === file.identity.blockBytes) return null;
  return 'the log device has other blocks now';
}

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
  readonly file: RuntimeFile | null;
  /** The mirror's device-mapper name. */
  readonly findName: () => Promise<string | null>;
}

/** A {@link LogInit} with the state that an earlier daemon left. */
export interface FoundLogInit extends LogInit {
  readonly file: RuntimeFile;
}

/** Makes and restores logs of one kind: local (`LocalLogs`) or clustered (`ClusteredLogs`). */
export interface LogKind {
  /** Makes the log that a CTR asks for. */
  make(init: LogInit): Served;
  /** Makes a log as an earlier daemon left it, or says why its state cannot be used. */
  restore(init: FoundLogInit): Served | string;
  /**
   * Warms up the code: runs {@link restore} on a copy of the state, and discards the result. Code takes
   * twenty times as long on its first run, and requests would wait for it. Skips state larger than
   * `bytesMax`. May throw, because the old daemon still changes the state.
   */
  rehearse(init: FoundLogInit, bytesMax: number): void;
}
