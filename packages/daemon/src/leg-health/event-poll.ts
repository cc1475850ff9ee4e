import { POLL_MS, withTimeout } from '@dmlog/base';
import type { MapperDevice } from '../devices/mapper-control.js';

/** How a search for failed legs has ended. It says nothing about the legs. */
export type LegCheck = 'done' | 'late' | 'failed';

export async function awaitCheck(check: Promise<void>, milliseconds: number): Promise<LegCheck> {
  const ended = check.then((): LegCheck => 'done');
  return (await withTimeout(ended, milliseconds)) ?? 'late';
}

interface PolledTable {
  /** The table is live, and its device can be read. */
  readonly hasEvents: () => boolean;
  /** Null: the device was not found. Calls may overlap. Never rejects. */
  readonly read: () => Promise<MapperDevice | null>;
  readonly judge: (device: MapperDevice) => void;
  /** False: only {@link EventPoll.checkNow} reads the events for now. Absent: true. */
  readonly isPolled?: () => boolean;
  readonly afterPoll?: () => void;
}

/**
 * Notices a flush that a leg has failed. The kernel holds that flush until the next table, and sends no
 * request. It only counts an event of the mirror's device (dm-raid1.c: fail_mirror, do_failures).
 */
export class EventPoll {
  readonly #table: PolledTable;
  #isClosed = false;

  constructor(table: PolledTable) {
    this.#table = table;
  }

  /** Begins to poll, and resolves after the first check. Call this or {@link pollLater} once. */
  async poll(): Promise<void> {
    const { isPolled, afterPoll } = this.#table;
    if (isPolled?.() !== false) await this.#check();
    afterPoll?.();
    this.pollLater();
  }

  pollLater(): void {
    if (!this.#isClosed) setTimeout(() => void this.poll(), POLL_MS.progress).unref();
  }

  /** Resolves when all events until now are judged, or as late after `msMax`. */
  checkNow(msMax: number): Promise<LegCheck> {
    return awaitCheck(this.#check(), msMax);
  }

  close(): void {
    this.#isClosed = true;
  }

  async #check(): Promise<void> {
    const { hasEvents, read, judge } = this.#table;
    const device = hasEvents() ? await read() : null;
    if (device !== null && !this.#isClosed && hasEvents()) judge(device);
  }
}
