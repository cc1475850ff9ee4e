import { POLL_MS } from '@dmlog/base';
import { SYSTEM_ROOTS } from '@dmlog/block-device/internal';
import type { DaemonStatus } from '@dmlog/control';
import { CONFIG_DIR } from '@dmlog/control/internal';
import { DeclaredMirrors } from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';
import { mapperControl } from '../devices/live-mirror.js';
import { readAttributes } from '../devices/read-attributes.js';
import type { Served } from '../requests/served.js';
import type { LostBlocks } from '../resync/lost-blocks.js';
import { DeviceWatch, type LogHealth, type WatchedLog } from './device-watch.js';

/** With many mirrors the pause is longer, so that polling takes little of the daemon's time. */
const PAUSE_MS_PER_MIRROR = 50;

/**
 * Polls for faults that no request of the kernel reveals. All reads run on the thread pool, and no process
 * is started. Only the legs of a mirror with lost blocks are opened.
 */
export class HealthWatch {
  readonly #logs: () => readonly Served[];
  readonly #lostBlocks: LostBlocks;
  readonly #logger: Logger;
  readonly #devices: DeviceWatch;
  readonly #declarations = new DeclaredMirrors(`${CONFIG_DIR}/mirrors.d`, SYSTEM_ROOTS.sysfsRoot);
  #declared: DaemonStatus['declaredMirrors'] = [];
  #isClosed = false;

  constructor(logs: () => readonly Served[], lostBlocks: LostBlocks, logger: Logger) {
    this.#logs = logs;
    this.#lostBlocks = lostBlocks;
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
    this.#repeat('lost sectors', () => this.#reviewLostBlocks(), POLL_MS.costly);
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

  async #reviewLostBlocks(): Promise<void> {
    for (const { name, log, recordedLegs } of this.#logs())
      if (log.state === 'live' && recordedLegs != null)
        await this.#lostBlocks.review(name.uuid, recordedLegs);
  }

  #repeat(subject: string, poll: () => Promise<void>, pauseMs: number = POLL_MS.idle): void {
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
      setTimeout(next, Math.max(pauseMs, this.#logs().length * PAUSE_MS_PER_MIRROR)).unref();
    };
    setTimeout(next, POLL_MS.idle).unref();
  }
}
