import type { LogMemory, LogState } from '@dmlog/log';
import {
  DAEMON_VALUES,
  DAEMON_VALUES_AT,
  KeptState,
  keepValues,
  readKeptValues,
  readRecord,
} from '@dmlog/log/internal';

/** What is kept of a table besides its state. */
const Flag = { RECONNECTED: 1, WRITES_ONE_LEG: 2, REPLACED: 4, REPORTED_FULL_SYNC: 8 } as const;

/** The state of one table of a clustered log. {@link keep} saves it for the next process. */
export class TableRecord {
  state: LogState = 'constructed';
  reconnected: boolean;
  /**
   * The kernel may write some region on one leg, for as long as this table lives. A suspend does not end
   * that.
   */
  writesOneLeg: boolean;
  /** Another table has taken the mirror over. */
  replaced = false;
  reportedFullSync = false;
  readonly #daemonValues = new Uint32Array(DAEMON_VALUES);
  #kept: KeptState | null = null;

  constructor(reconnected: boolean, memory: LogMemory | null) {
    this.reconnected = reconnected;
    this.writesOneLeg = reconnected;
    if (memory !== null) this.#kept = new KeptState(memory, []);
  }

  /**
   * Takes over the record of an earlier process. Returns null, or why it cannot be trusted. `goOn` offers the
   * table to the replica, and returns whether its mirror continues.
   */
  restore(memory: LogMemory, goOn: (state: LogState) => boolean): string | null {
    const record = readRecord(memory.control);
    const found = record === null ? null : readKeptValues(record.subarray(1));
    if (found === null) return 'the record of its state is damaged';
    this.#kept = new KeptState(memory, []);
    // If the table is live and the replica is not, the table was being resumed, and its kernel repeats
    // RESUME. If the table is suspended and the replica is live, the kernel repeats POSTSUSPEND.
    this.replaced = (found.flags & Flag.REPLACED) !== 0;
    const goesOn = !this.replaced && goOn(found.state);
    if (found.state === 'suspended' || goesOn) this.state = found.state;
    const hasReconnected = (found.flags & Flag.RECONNECTED) !== 0;
    if (goesOn || found.state === 'suspended') this.reconnected = hasReconnected;
    else if (found.state === 'constructed') this.reconnected ||= hasReconnected;
    this.writesOneLeg = (found.flags & Flag.WRITES_ONE_LEG) !== 0;
    this.reportedFullSync = (found.flags & Flag.REPORTED_FULL_SYNC) !== 0;
    this.#daemonValues.set(this.#kept.values.subarray(DAEMON_VALUES_AT, DAEMON_VALUES_AT + DAEMON_VALUES));
    return null;
  }

  get daemonValues(): readonly [number, number] {
    return [this.#daemonValues[0] as number, this.#daemonValues[1] as number];
  }

  setDaemonValues(values: readonly [number, number]): void {
    if (this.state === 'destroyed' || values.every((value, i) => value === this.#daemonValues[i])) return;
    this.#daemonValues.set(values);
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
      (this.replaced ? Flag.REPLACED : 0) |
      (this.reportedFullSync ? Flag.REPORTED_FULL_SYNC : 0);
    keepValues(this.#kept.values, this.state, flags, -1, 0);
    this.#kept.values.set(this.#daemonValues, DAEMON_VALUES_AT);
    this.#kept.commit();
  }
}
