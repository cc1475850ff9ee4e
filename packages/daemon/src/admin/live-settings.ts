import type { Settings } from '@dmlog/control';
import type { DirtyLog, LazyClearOptions } from '@dmlog/log';
import * as z from 'zod';
import { LOG_LEVELS, type Logger } from '../base/logging.js';
import { FileSchema } from '../config/schema.js';
import { setLazyClear } from '../logs/lazy-clear.js';

/** What may be changed while the daemon runs, with the bounds of the configuration file. */
export const SettingsChange = z.strictObject({
  lazyClearMs: FileSchema.shape.lazyClear.unwrap().shape.milliseconds,
  lazyClearRegionsMax: FileSchema.shape.lazyClear.unwrap().shape.regionsMax,
  markAheadBytes: FileSchema.shape.markAheadBytes,
  resyncRateMax: FileSchema.shape.resyncRateMax,
  hotBytesMax: FileSchema.shape.hotBytesMax,
  logLevel: z.enum(LOG_LEVELS).optional(),
});
export type SettingsChange = z.infer<typeof SettingsChange>;

/**
 * The settings of a running daemon. A change lasts until the daemon ends, and is not written to the
 * configuration.
 */
export class LiveSettings {
  #lazyClear: LazyClearOptions;
  #resyncRateMax: number;
  #hotBytesMax: number;
  readonly #logger: Logger;

  constructor(lazyClear: LazyClearOptions, logger: Logger, resyncRateMax = 0, hotBytesMax = 0) {
    this.#hotBytesMax = hotBytesMax;
    this.#resyncRateMax = resyncRateMax;
    this.#lazyClear = lazyClear;
    this.#logger = logger;
  }

  /** For logs that are created from now on. */
  get lazyClear(): LazyClearOptions {
    return this.#lazyClear;
  }

  read(): Settings {
    const { milliseconds, regionsMax, markAheadBytes = 0 } = this.#lazyClear;
    return {
      lazyClearMs: milliseconds,
      lazyClearRegionsMax: regionsMax,
      markAheadBytes,
      resyncRateMax: this.#resyncRateMax,
      hotBytesMax: this.#hotBytesMax,
      logLevel: this.#logger.level,
    };
  }

  /** Applies `change` to the daemon and to `logs`, all logs that it has. */
  change(change: SettingsChange, logs: Iterable<DirtyLog>): Settings {
    const { milliseconds, regionsMax, markAheadBytes = 0 } = this.#lazyClear;
    this.#lazyClear = {
      milliseconds: change.lazyClearMs ?? milliseconds,
      regionsMax: change.lazyClearRegionsMax ?? regionsMax,
      markAheadBytes: change.markAheadBytes ?? markAheadBytes,
    };
    for (const log of logs) setLazyClear(log, this.#lazyClear);
    this.#resyncRateMax = change.resyncRateMax ?? this.#resyncRateMax;
    this.#hotBytesMax = change.hotBytesMax ?? this.#hotBytesMax;
    if (change.logLevel !== undefined) this.#logger.level = change.logLevel;
    return this.read();
  }
}
