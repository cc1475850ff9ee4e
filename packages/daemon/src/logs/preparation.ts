import { forEachLimited } from '@dmlog/base';
import type { Logger } from '../base/logging.js';
import { closeStore, type OpenedStore } from '../devices/opened-store.js';
import type { LogIdentity } from '../state/format.js';
import type { RuntimeFile } from '../state/runtime-file.js';
import type { LogFactory } from './log-factory.js';

/** The most logs that are used for the warm-up, and how large their state may be. */
const WARM_UP_LOGS_MAX = 4;
const WARM_UP_BYTES_MAX = 16 << 20;

/** The work that a new daemon can do while the old daemon still serves the logs. It changes nothing. */
export class Preparation {
  readonly #factory: LogFactory;
  readonly #logger: Logger;
  /** The log devices that were opened, by the identity in their log's runtime file. */
  readonly #opened = new Map<string, OpenedStore>();

  constructor(factory: LogFactory, logger: Logger) {
    this.#factory = factory;
    this.#logger = logger;
  }

  /**
   * Opens the devices of these logs. One that cannot be opened now is tried again when its log is restored.
   */
  async open(files: readonly RuntimeFile[]): Promise<void> {
    await forEachLimited(files, (file) => this.#openOne(file).catch(() => undefined));
  }

  /** Runs the code that will restore these logs. */
  warmUp(files: readonly RuntimeFile[]): void {
    for (const file of files.slice(0, WARM_UP_LOGS_MAX)) this.#warmUp(file);
  }

  /** Returns the device of a log, if it was opened. The caller owns it from now on. */
  take(identity: LogIdentity): OpenedStore | null {
    const key = JSON.stringify(identity);
    const opened = this.#opened.get(key) ?? null;
    this.#opened.delete(key);
    return opened;
  }

  /** Closes the devices that no log took. */
  close(): void {
    for (const opened of this.#opened.values()) closeStore(opened);
    this.#opened.clear();
  }

  async #openOne({ identity }: RuntimeFile): Promise<void> {
    const parameters = this.#factory.parse(identity.constructorText);
    if (parameters.device === null) return;
    const opened = await this.#factory.openUnshared({ ...parameters, device: identity.device }, true);
    // If no mirror holds the device, its log is being made or was destroyed. Open it later, once its state is
    // certain.
    if (opened.held === false) return closeStore(opened);
    this.#opened.set(JSON.stringify(identity), await withHolder(opened));
  }

  #warmUp(file: RuntimeFile): void {
    const { identity } = file;
    try {
      const parameters = this.#factory.parse(identity.constructorText);
      const opened = this.#opened.get(JSON.stringify(identity)) ?? null;
      const parts = this.#factory.partsOf(identity, parameters, opened, identity.reconnected);
      this.#factory.kindOf(parameters).rehearse({ ...parts, file }, WARM_UP_BYTES_MAX);
    } catch (error) {
      // The file changed while it was copied. Real damage shows when the log is restored.
      this.#logger.debug({ uuid: identity.uuid, err: error }, 'a warm-up failed');
    }
  }
}

function withHolder(opened: OpenedStore): Promise<OpenedStore> {
  return new Promise((resolve) => {
    if (opened.legs.mirror === undefined) return resolve(opened);
    opened.legs.mirror((_error, holder) => resolve(holder === null ? opened : { ...opened, holder }));
  });
}
