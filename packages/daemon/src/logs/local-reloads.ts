import type { Dmsetup } from '@dmlog/device-mapper';
import type { TableLock } from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';
import { clearFailoverTable } from '../local-failover/abandoned-table.js';
import { Reloader } from './reloader.js';
import type { ServedLog } from './served-log.js';

/**
 * Reloads the tables of local logs that cannot go on otherwise: their state is gone while the kernel uses them,
 * their copier needs a suspend, the outcome of their hot writes is unknown, or their lone leg has failed a FLUSH.
 */
export class LocalReloads {
  readonly #logger: Logger;
  readonly #reloader: Reloader | null;
  readonly #warned = new WeakSet<ServedLog>();

  constructor(run: Dmsetup | null, logger: Logger, lock?: TableLock) {
    this.#logger = logger;
    this.#reloader = run === null ? null : new Reloader(run, logger, lock, clearFailoverTable);
  }

  /** An arrow function, because logs get it as a callback. */
  readonly want = (served: ServedLog): void => {
    this.#reloader?.want(served);
    if (this.#warned.has(served) || served.log.summary().needsTable !== 'reconnected') return;
    this.#warned.add(served);
    const { uuid } = served;
    const { regionCount, inSyncCount } = served.log.summary();
    const next =
      this.#reloader === null
        ? `reload the table: dmlogctl refresh ${uuid}`
        : 'the table is reloaded now, and then they are copied';
    const writes = served.copier?.isActive === true ? '' : ', and writes to them go to the first leg alone';
    this.#logger.error(
      { uuid, device: served.device, regions: regionCount, outOfSync: regionCount - inSyncCount },
      `THE STATE OF A LOG IN USE IS GONE: ${regionCount - inSyncCount} of ${regionCount} regions are not known to be in sync, the kernel copies none of them${writes}; ${next}`,
    );
  };

  /** No further reload begins. */
  close(): void {
    this.#reloader?.close();
  }
}
