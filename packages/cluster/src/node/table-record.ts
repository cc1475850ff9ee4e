import type { LogMemory, LogState } from '@dmlog/log';
import { KeptState, keepValues, NOTES, NOTES_AT, readKeptValues, readRecord } from '@dmlog/log/internal';

/** What is kept of a table besides its state. */
const Flag = { RECONNECTED: 1, WRITES_ONE_LEG: 2, EXCHANGED: 4, TOLD_ALL: 8 } as const;

/** How one table of a clustered log stands. {@link keep} writes it down for the next process. */
export class TableRecord {
  state: LogState = 'constructed';
  reconnected: boolean;
  /**
   * The kernel may write some region on one leg, for as long as this table lives. A suspend does not end
   * that.
   */
  writesOneLeg: boolean;
  /** Another table has taken the mirror over. */
  exchanged = false;
  toldAll = false;
  readonly #notes = new Uint32Array(NOTES);
  #kept: KeptState | null = null;

  constructor(reconnected: boolean, memory: LogMemory | null) {
    this.reconnected = reconnected;
    this.writesOneLeg = reconnected;
    if (memory !== null) this.#kept = new KeptState(memory, []);
  }

  /**
   * Takes over the record of an earlier process. Returns null, or why it cannot be believed. `goOn` offers
   * the table to the replica, and says whether its mirror goes on.
   */
  restore(memory: LogMemory, goOn: (state: LogState) => boolean): string | null {
    const record = readRecord(memory.control);
    const found = record === null ? null : readKeptValues(record.subarray(1));
    if (found === null) return 'the record of its state is damaged';
    this.#kept = new KeptState(memory, []);
    // If the table is live and the replica is not, the table was being resumed, and its kernel repeats
    // RESUME. If the table is suspended and the replica is live, the kernel repeats POSTSUSPEND.
    this.exchanged = (found.flags & Flag.EXCHANGED) !== 0;
    const goesOn = !this.exchanged && goOn(found.state);
    if (found.state === 'suspended' || goesOn) this.state = found.state;
    if (goesOn) this.reconnected = (found.flags & Flag.RECONNECTED) !== 0;
    this.writesOneLeg = (found.flags & Flag.WRITES_ONE_LEG) !== 0;
    this.toldAll = (found.flags & Flag.TOLD_ALL) !== 0;
    this.#notes.set(this.#kept.values.subarray(NOTES_AT, NOTES_AT + NOTES));
    return null;
  }

  get notes(): readonly [number, number] {
    return [this.#notes[0] as number, this.#notes[1] as number];
  }

  note(notes: readonly [number, number]): void {
    if (this.state === 'destroyed' || notes.every((value, i) => value === this.#notes[i])) return;
    this.#notes.set(notes);
    this.keep();
  }

  become(state: LogState): void {
    this.state = state;
    this.keep();
  }

  keep(): void {
    if (this.#kept === null) return;
    const flags =
      (this.reconnected ? Flag.RECONNECTED : 0) |
      (this.writesOneLeg ? Flag.WRITES_ONE_LEG : 0) |
      (this.exchanged ? Flag.EXCHANGED : 0) |
      (this.toldAll ? Flag.TOLD_ALL : 0);
    keepValues(this.#kept.values, this.state, flags, -1, 0);
    this.#kept.values.set(this.#notes, NOTES_AT);
    this.#kept.commit();
  }
}
