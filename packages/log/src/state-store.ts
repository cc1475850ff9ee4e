import type { RegionBitmap } from '@dmlog/bitmap';
import type { LogState } from './dirty-log.js';
import {
  DAEMON_VALUES,
  DAEMON_VALUES_AT,
  type KeptValues,
  keepValues,
  readKeptValues,
} from './kept-record.js';
import {
  bodyBytes,
  heapBitmap,
  KeptState,
  type LogMemory,
  type MemoryHome,
  readRecord,
  type Section,
} from './log-memory.js';
import type { ResyncWork } from './resync-work.js';

/** Bitmaps of every log in its memory, by index; a log type's own follow. */
export const CORE_SECTIONS = { inSync: 0, clean: 1, count: 2 } as const;

/** The bitmaps of {@link CORE_SECTIONS}, for a log of `bits` regions. */
export function coreSections(bits: number): Section[] {
  return [
    { bits, searchZeros: true, searchOnes: false },
    { bits, searchZeros: false, searchOnes: false },
  ];
}

/** Of a log that was not resumed yet only the flags count. */
type FoundState =
  | (KeptValues & { readonly kept: KeptState })
  | { readonly kept: null; readonly flags: number };

/** Keeps a local log's bitmaps and record for the next process, and finds what an earlier process kept. */
export class StateStore {
  readonly #daemonValues = new Uint32Array(DAEMON_VALUES);
  /**
   * The state that a later process finds; null while there is none, or for a log without a
   * {@link MemoryHome}.
   */
  #kept: KeptState | null = null;
  readonly #home: MemoryHome | null;

  constructor(home: MemoryHome | null) {
    this.#home = home;
  }

  /**
   * Makes room for empty bitmaps: in kept memory if there is any, else on the heap. Returns them by index.
   */
  allocate(sections: readonly Section[]): (index: number) => RegionBitmap {
    const memory = this.#home?.(bodyBytes(sections)) ?? null;
    if (memory === null) return (index) => heapBitmap(sections[index] as Section);
    const kept = new KeptState(memory, sections);
    kept.sealAfresh();
    this.#kept = kept;
    return (index) => kept.bitmap(index);
  }

  /**
   * Takes `memory` over. Returns what it holds, or why it cannot be trusted.
   *
   * @param needsAll no bitmap may be damaged.
   */
  find(memory: LogMemory, sections: readonly Section[], needsAll: boolean): FoundState | string {
    const record = readRecord(memory.control);
    if (record === null) return 'its record is damaged';
    const found = readKeptValues(record.subarray(1));
    const state = found?.state ?? 'destroyed';
    if (state === 'constructed' || state === 'resuming') return { kept: null, flags: found?.flags ?? 0 };
    if (found === null || (state !== 'live' && state !== 'suspended')) return 'its record makes no sense';
    if (memory.body.byteLength !== bodyBytes(sections)) return 'it was cut, or belongs to another geometry';
    const kept = new KeptState(memory, sections);
    if (!kept.isWhole(CORE_SECTIONS.inSync)) return 'the record of what is in sync is damaged';
    if (needsAll && sections.some((_, index) => !kept.isWhole(index))) return 'one of its bitmaps is damaged';
    this.#kept = kept;
    this.#daemonValues.set(kept.values.subarray(DAEMON_VALUES_AT, DAEMON_VALUES_AT + DAEMON_VALUES));
    return { ...found, kept };
  }

  commit(state: LogState, flags: number, work: ResyncWork): void {
    const kept = this.#kept;
    if (kept === null) return;
    keepValues(kept.values, state, flags, work.lease, work.searchFrom);
    kept.values.set(this.#daemonValues, DAEMON_VALUES_AT);
    kept.commit();
  }

  /** True if the daemon's values have changed. The next commit keeps them. */
  setDaemonValues(values: readonly [number, number]): boolean {
    if (values.every((value, i) => value === this.#daemonValues[i])) return false;
    this.#daemonValues.set(values);
    return true;
  }

  get daemonValues(): readonly [number, number] {
    return [this.#daemonValues[0] as number, this.#daemonValues[1] as number];
  }
}
