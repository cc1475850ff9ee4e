import { SYSTEM_ROOTS } from '@dmlog/block-device/internal';
import type { DaemonStatus } from '@dmlog/control';
import { CONFIG_DIR } from '@dmlog/control/internal';
import { DeclaredMirrors } from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';
import { readAttributes } from '../devices/read-attributes.js';
import { mapperControl } from '../devices/store.js';
import { DeviceWatch, type LogHealth, type WatchedLog } from './device-watch.js';

/** The pause between two polls. */
const POLL_MS = 2000;
/** With many mirrors the pause is longer, so that polling takes little of the daemon's time. */
const PAUSE_MS_PER_MIRROR = 50;

/**
 * Polls for faults that no request of the kernel reveals. All reads run on the thread pool. No device is
 * opened, nothing is written, and no process is started.
 */
export class HealthWatch {
  readonly #logs: () => readonly WatchedLog[];
  readonly #logger: Logger;
  readonly #devices: DeviceWatch;
  readonly #declarations = new DeclaredMirrors(`${CONFIG_DIR}/mirrors.d`, SYSTEM_ROOTS.sysfsRoot);
  #declared: DaemonStatus['declaredMirrors'] = [];
  #isClosed = false;

  constructor(logs: () => readonly WatchedLog[], logger: Logger) {
    this.#logs = logs;
    this.#logger = logger;
    const readTable = async (device: string): Promise<string[]> =>
      (await mapperControl()?.table(device)) ?? [];
    // Without the addon no table is found, and so nothing is read.
    this.#devices = new DeviceWatch(readTable, SYSTEM_ROOTS.sysfsRoot, logger, readAttributes);
  }

  /** Declarations have a loop of their own, because the disk that holds them may hang. */
  start(): void {
    this.#repeat('legs and log devices', () => this.#devices.poll(this.#logs(), performance.now()));
    this.#repeat('declared mirrors', async () => {
      this.#declared = await this.#declarations.look();
    });
  }

  close(): void {
    this.#isClosed = true;
  }

  healthOf(served: WatchedLog): LogHealth {
    return this.#devices.healthOf(served);
  }

  get status(): Pick<DaemonStatus, 'declaredMirrors'> {
    return this.#declared?.length ? { declaredMirrors: this.#declared } : {};
  }

  #repeat(subject: string, poll: () => Promise<void>): void {
    let hasFailed = false;
    const next = async (): Promise<void> => {
      if (this.#isClosed) return;
      try {
        await poll();
        hasFailed = false;
      } catch (error) {
        if (!hasFailed) this.#logger.warn({ err: error }, `the ${subject} cannot be watched`);
        hasFailed = true;
      }
      setTimeout(next, Math.max(POLL_MS, this.#logs().length * PAUSE_MS_PER_MIRROR)).unref();
    };
    setTimeout(next, POLL_MS).unref();
  }
}
