import { imageBytes, type LogName, type LogParameters, type LogRegistry, parseConstructor } from '@dmlog/log';
import type { Logger } from '../base/logging.js';
import { requireSize } from '../device/log-device.js';
import { blockBytesFor, closeStore, type OpenedStore, refuseForeignImage } from '../device/opened-store.js';
import type { StateFile } from '../state/state-file.js';
import type { LogInit, LogKind } from './kinds.js';
import type { LogTypes } from './local-logs.js';
import { refuseMoved, refuseSharing } from './refuse.js';
import type { Served } from './served.js';

export interface LogMakingInit {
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
  readonly openStore: (device: string) => Promise<OpenedStore>;
  readonly allocateImage: (bytes: number) => Uint8Array;
  /** The mirror's device-mapper name by its log's uuid and log device, or null. */
  readonly findName: (uuid: string, logDeviceNumber: string | null) => Promise<string | null>;
  /** Throws if the daemon cannot keep a read path. */
  readonly requireReadPaths: () => void;
  readonly logger: Logger;
}

/** The steps that CTR and a daemon restart share: they turn a table's arguments into the parts of its log. */
export class LogMaking {
  readonly #init: LogMakingInit;
  /** Fulfilled by {@link begun}. */
  readonly #beginning: Promise<void>;
  #begin: () => void = () => {};

  constructor(init: LogMakingInit) {
    this.#init = init;
    this.#beginning = new Promise((resolve) => {
      this.#begin = resolve;
    });
  }

  /** Requests are answered now. Names of mirrors are looked up from here on: they are for people only. */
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

  /** All that a log is made of but its state file. */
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

  /** The same, without a look at the logs that are served: for a daemon that serves none yet. */
  async openUnshared(parameters: LogParameters, reconnected: boolean): Promise<OpenedStore> {
    const device = parameters.device as string;
    const opened = await this.#init.openStore(device);
    try {
      const needed = imageBytes(parameters.regionCount, opened.logicalBlockBytes);
      requireSize(device, opened.sizeBytes, needed, `${parameters.regionCount} regions need`);
      if (parameters.syncMode === 'default' || reconnected)
        await refuseForeignImage(parameters, opened, this.#init);
      return opened;
    } catch (error) {
      closeStore(opened);
      throw error;
    }
  }
}

/** What tells one table's log from all others. */
export function keyOf({ uuid, luidLow, luidHigh }: LogName): string {
  return `${uuid} ${luidHigh}:${luidLow}`;
}

/** Why the state of a log does not fit its device, or null. */
export function blocksProblem({ opened, blockBytes }: Omit<LogInit, 'file'>, file: StateFile): string | null {
  if (opened === null || blockBytes === file.identity.blockBytes) return null;
  return 'the log device has other blocks now';
}
