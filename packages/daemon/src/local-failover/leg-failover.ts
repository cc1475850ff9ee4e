import type { Dmsetup } from '@dmlog/device-mapper';
import { failedInTable, hasSameDevices, recordOfDrop } from '@dmlog/legs/internal';
import { NO_TABLE_LOCK, type TableLock } from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';
import { concurrentDmsetup, serialDmsetup } from '../devices/dmsetup.js';
import { hidesFailures } from '../devices/mirror-events.js';
import { findLiveMirror, withQuickCommands } from '../devices/quick-commands.js';
import { DAEMON_TABLE_LOCK } from '../devices/table-lock.js';
import { permitted } from '../devices/table-permits.js';
import type { DmsetupPair } from '../failover/block-stale-start.js';
import type { FailedReadListener } from '../failover/leg-probe.js';
import { type LegSearch, SEARCH } from '../failover/leg-search.js';
import { deviceOf, readLegHealth } from '../failover/tables.js';
import type { ChangerParts } from './leg-changer.js';
import { LegWatch } from './leg-watch.js';
import { TableStarts } from './table-starts.js';
import { lacksDevice, type WatchedMirror } from './watched-mirror.js';

interface FailoverParts extends Pick<ChangerParts, 'findLive'> {
  /**
   * Used while a mirror is being resumed. `ask` runs queries; `act` runs commands that block until RESUME is
   * answered. Neither waits for the other, nor for the failover's reloads.
   */
  readonly duringResume?: DmsetupPair;
  readonly lock?: TableLock | undefined;
  readonly onFailedRead?: FailedReadListener;
}

/**
 * The failover of all local mirrors, with a {@link LegWatch} for each that needs one. It works in the background, and
 * never blocks an answer to the kernel.
 */
export class LegFailover {
  readonly starts: TableStarts;
  /** See `FailoverParts`. */
  readonly duringResume: DmsetupPair;
  readonly #parts: ChangerParts;
  readonly #logger: Logger;
  readonly #watches = new Map<string, LegWatch>();
  #isClosed = false;

  constructor(
    run: Dmsetup,
    logger: Logger,
    search: LegSearch = SEARCH,
    {
      duringResume = { ask: run, act: run },
      lock = NO_TABLE_LOCK,
      findLive,
      onFailedRead = () => {},
    }: FailoverParts = {},
  ) {
    this.#parts = { run, search, lock, findLive, onFailedRead, logger };
    this.duringResume = duringResume;
    this.#logger = logger;
    this.starts = new TableStarts({
      dmsetup: duringResume,
      search,
      resumed: (mirror) => this.resumed(mirror),
      onFailedRead,
      isClosed: () => this.#isClosed,
      logger,
    });
  }

  /** A leg of the mirror may have failed. Cheap. Calls `onNoFailure` if the kernel shows no failed leg. */
  suspect(mirror: WatchedMirror, onNoFailure: (() => void) | null = null): void {
    if (mirror.facts.isHeld) return;
    // A replaced table must not take the watch from the live one: its DTR would end that watch.
    if (!mirror.isLive && this.#watches.get(mirror.uuid)?.mirror.isLive === true) return;
    // A mirror cannot go on without its last leg.
    const isFutile = (mirror.recorded?.inTable ?? 0) < 2 && mirror.hasDroppedLog !== true;
    if (this.#isClosed || isFutile) return onNoFailure?.();
    const watch = this.#watchOf(mirror);
    watch.suspect(onNoFailure);
    if (watch.isDropping && mirror.acknowledgesFailed === true) void this.#recordDuringReload(mirror);
    watch.change();
  }

  /**
   * Without `handle_errors` a failed write waits only for its record, and a reload that is under way waits for that
   * write. So a further failure is recorded beside the reload. Never rejects.
   */
  async #recordDuringReload(mirror: WatchedMirror): Promise<void> {
    const { ask } = this.duringResume;
    try {
      const device = await deviceOf(ask, mirror.uuid);
      if (device === null || !hidesFailures(device.lines)) return;
      const seen = await readLegHealth(ask, device, mirror.uuid);
      const { recorded } = mirror;
      const failed = recorded !== null && hasSameDevices(recorded, seen) ? failedInTable(seen, false) : [];
      const record = recorded && recordOfDrop(recorded, failed, Math.floor(Date.now() / 1000));
      if (record === null || (await mirror.record(record))) mirror.failures.settle();
    } catch (error) {
      this.#logger.debug({ uuid: mirror.uuid, err: error }, 'the status of the legs cannot be read');
    }
  }

  /** The mirror has a new table, or this process has restored its log. */
  resumed(mirror: WatchedMirror): void {
    if (this.#isClosed) return;
    if (mirror.facts.hasWrongFirst) return this.#watchOf(mirror).reorderSoon();
    if (mirror.recorded === null) return;
    this.#watches.get(mirror.uuid)?.follow(mirror);
    if (lacksDevice(mirror)) this.#watchOf(mirror).searchLater();
    if (mirror.hasDroppedLog === true) this.suspect(mirror);
  }

  /**
   * Unless the mirror's device is suspended, calls `onResumed` and then has the kernel ask the log of the live
   * table for its status. Never rejects.
   */
  async askLiveLog(uuid: string, onResumed: () => void): Promise<void> {
    try {
      const device = await deviceOf(this.duringResume.ask, uuid);
      if (device === null || device.state === 'busy') return;
      onResumed();
      await this.duringResume.ask(['status', '--noflush', device.name]);
    } catch (error) {
      this.#logger.warn(
        { uuid, err: error },
        'a mirror cannot be queried: its resync waits for its next I/O',
      );
    }
  }

  /** The kernel has destroyed the log. */
  gone(mirror: WatchedMirror): void {
    const watch = this.#watches.get(mirror.uuid);
    if (watch?.mirror !== mirror || watch.isBusy) return;
    watch.close();
    this.#watches.delete(mirror.uuid);
  }

  /** No further reload begins. */
  close(): void {
    this.#isClosed = true;
    for (const watch of this.#watches.values()) watch.close();
  }

  #watchOf(mirror: WatchedMirror): LegWatch {
    const watch = this.#watches.get(mirror.uuid) ?? new LegWatch(mirror, this.#parts);
    watch.mirror = mirror;
    this.#watches.set(mirror.uuid, watch);
    return watch;
  }
}

/** `dmsetup` replaces the program. With `openStore` the devices are not the system's, and are not tested. */
export function openLegFailover(
  {
    dmsetup,
    tableLock,
    openStore,
    legDevices,
  }: {
    readonly dmsetup?: Dmsetup;
    readonly tableLock?: TableLock;
    readonly openStore?: unknown;
    readonly legDevices?: LegSearch;
  },
  logger: Logger,
  onFailedRead: FailedReadListener,
): LegFailover {
  const search = legDevices ?? (openStore === undefined ? SEARCH : { ...SEARCH, fails: async () => false });
  if (dmsetup !== undefined)
    return new LegFailover(permitted(dmsetup), logger, search, { lock: tableLock, onFailedRead });
  const duringResume = { ask: serialDmsetup(), act: permitted(concurrentDmsetup) };
  return new LegFailover(withQuickCommands(permitted(serialDmsetup())), logger, search, {
    duringResume,
    findLive: findLiveMirror,
    lock: DAEMON_TABLE_LOCK,
    onFailedRead,
  });
}
