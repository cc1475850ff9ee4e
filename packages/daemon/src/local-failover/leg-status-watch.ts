import type { DiskLog } from '@dmlog/log';
import { isCopying } from '@dmlog/log/internal';
import { findEvents, mapperControl } from '../devices/live-mirror.js';
import { isSyncEventDue } from '../devices/mirror-events.js';
import { awaitCheck, type LegCheck } from '../leg-health/event-poll.js';
import { type Polled, TableEvents } from './table-events.js';
import type { WatchedMirror } from './watched-mirror.js';

/** A core log finds its legs, and so its events, by dmsetup. The kernel repeats a request after 15 s. */
const CORE_START_MS_MAX = 5000;

interface LegStatusWatchInit {
  readonly mirror: Polled &
    Pick<WatchedMirror, 'uuid' | 'recorded' | 'isInSync' | 'memory' | 'facts' | 'acknowledgesFailed'>;
  /** Null for a core log. */
  readonly disk: DiskLog | null;
  /** The kernel must not forget a failed leg before the next table, even if the leg cannot be dropped. */
  readonly keepsLetters: boolean;
  /** The table was in use before this process, which has not read its letters. */
  readonly isInherited: boolean;
  /** Without failover the letters may never be read. */
  readonly hasFailover: () => boolean;
  /** See `DeviceIoInit`. */
  readonly checkHotWrites?: (() => Promise<void> | undefined) | undefined;
}

/** Knows whether the kernel's health letters of one table may show a failure that the daemon has to act on. */
export class LegStatusWatch {
  readonly #init: LegStatusWatchInit;
  readonly #events: TableEvents;
  /** The letters may show a failure that this process has not seen. */
  #areDue: boolean;
  /** The letters have shown a failed write or flush. A kernel that forgot it would write one leg alone. */
  #hasDead = false;
  /** Resolves when the mirror's events were first checked. Null: that check is not under way. */
  #starting: Promise<void> | null = null;

  constructor(init: LegStatusWatchInit) {
    this.#init = init;
    this.#events = new TableEvents(init.mirror, init.disk === null ? init.mirror.facts : null);
    this.#areDue = init.isInherited;
  }

  /** An event has shown a failure, and the letters were not read since. */
  get hasFailedEvent(): boolean {
    return this.#events.hasFailed;
  }

  get eventReads(): Readonly<Pick<TableEvents, 'readCount' | 'lastQuietRead'>> {
    return this.#events;
  }

  get showsFailure(): boolean {
    return this.#events.hasFailed || this.#hasDead;
  }

  get mayShowFailure(): boolean {
    return this.showsFailure || this.#areDue;
  }

  /** Resolves when {@link mayShowFailure} is up to date, or as late after `msMax`. Null: events are not watched. */
  check(msMax: number): Promise<LegCheck> | null {
    const { disk, mirror } = this.#init;
    if (this.#areDue && this.#starting !== null)
      return awaitCheck(this.#starting, disk === null ? CORE_START_MS_MAX : msMax);
    if (this.#events.isPolling) return this.#events.checkNow(msMax);
    // A restored core log may not know yet that its table is the live one.
    return this.#areDue && disk === null && mirror.isLive ? Promise.resolve('done') : null;
  }

  /** A leg of a table with several legs has failed, and the letters will be read. */
  expect(): void {
    this.#areDue ||= this.#init.keepsLetters;
  }

  /** See `WatchedMirror.lettersRead`. */
  read(hasDead: boolean): void {
    this.#areDue = false;
    this.#hasDead ||= hasDead && (this.#init.keepsLetters || this.#init.mirror.acknowledgesFailed === false);
    this.#events.hasFailed = false;
  }

  /**
   * Begins to poll the mirror's events. The RESUME of a reconnect calls it again, perhaps before the first check.
   *
   * @param below resolves with a device that the mirror holds, or with null if it has no leg to lose.
   */
  start(below: Promise<string | null>): void {
    this.#starting = this.#start(below).finally(() => {
      this.#starting = null;
    });
  }

  /** Like {@link start}, for a mirror that is known only by its name. */
  startByName(name: string): void {
    const mapper = mapperControl();
    if (mapper !== null) void this.#events.start(async () => () => mapper.device(name));
  }

  close(): void {
    this.#events.close();
  }

  async #start(findBelow: Promise<string | null>): Promise<void> {
    const { mirror, disk, keepsLetters, hasFailover, checkHotWrites } = this.#init;
    const below = await findBelow;
    if (below === null) {
      this.#areDue = false;
      return;
    }
    const { recorded } = mirror;
    const events = disk?.daemonValues;
    // The previous daemon may have withheld the full count. An event that looks like its result is a failure then.
    const isAmbiguous =
      this.#areDue && keepsLetters && mirror.isInSync && events !== undefined && isSyncEventDue(events);
    await this.#events.start(() => findEvents(mirror.uuid, below), events);
    // The read device may be the only one to show which leg has failed.
    if (disk?.awaitsVerdict === true) await checkHotWrites?.()?.catch(() => {});
    // A leg may have failed before the first check. A disk log has counted events since its RESUME, but the
    // previous daemon may have ended between a failure and the next table.
    const hasLostWrites = disk?.needsTable === 'lost-writes';
    const isLeftOver = hasLostWrites || (recorded !== null && isCopying(recorded) && mirror.isInSync);
    if (!mirror.isLive) return;
    const isSuspect = mirror.memory != null || isLeftOver || isAmbiguous || this.#events.hasFailed;
    // A core log's letters are read after each restart. Without a new event its sync count does not wait for that.
    const isRoutine = disk === null && !keepsLetters && this.#events.isQuiet;
    this.#areDue &&= hasFailover() ? isSuspect && !isRoutine : hasLostWrites;
    if (isSuspect) mirror.failed();
  }
}
