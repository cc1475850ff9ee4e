import { digestChange } from '@dmlog/log/internal';
import { AT, CONTROL, JOURNAL_PAIRS } from './state-copy-layout.js';

const U32 = 2 ** 32;

/** See `StateCopy.store`. */
type Store = (words: Uint32Array, index: number, value: number) => void;

/** Changes words of a `StateCopy` and their digest atomically, as seen by a later process. */
export class CopyJournal {
  #pairs = 0;
  /** The step is too large for the journal, so words are changed in place. */
  #direct = false;
  #digest = 0;
  readonly #control: Uint32Array;
  readonly #words: Uint32Array;
  readonly #data: Uint32Array;
  readonly #store: Store;

  constructor(control: Uint32Array, words: Uint32Array, data: Uint32Array, store: Store) {
    this.#control = control;
    this.#words = words;
    this.#data = data;
    this.#store = store;
  }

  /** Begins a step. Its changes count from {@link commit} on. */
  begin(): void {
    this.#pairs = 0;
    this.#direct = false;
    this.#digest = this.#data[AT.digest] as number;
  }

  /** The step changes words in place instead. The copy is invalid until {@link endDirect}. */
  beginDirect(): void {
    this.#direct = true;
    this.#store(this.#control, CONTROL.valid, 0);
  }

  endDirect(): void {
    this.#store(this.#data, AT.digest, this.#digest);
    this.#store(this.#control, CONTROL.valid, 1);
  }

  get hasRoom(): boolean {
    return this.#direct || this.#pairs <= JOURNAL_PAIRS;
  }

  put64(index: number, value: number): void {
    this.put(index, value >>> 0);
    this.put(index + 1, Math.floor(value / U32));
  }

  put(index: number, value: number): void {
    const before = this.#data[index] as number;
    const now = value >>> 0;
    if (before === now) return;
    if (this.#direct) {
      this.#digest ^= digestChange(index, before, now);
      this.#store(this.#data, index, now);
      return;
    }
    // One place is left for the digest.
    if (this.#pairs < JOURNAL_PAIRS - 1) {
      this.#store(this.#words, 2 * this.#pairs, index);
      this.#store(this.#words, 2 * this.#pairs + 1, now);
      this.#pairs++;
    } else {
      this.#pairs = JOURNAL_PAIRS + 1;
    }
  }

  commit(): void {
    const journal = this.#words;
    let digest = this.#digest;
    for (let i = 0; i < this.#pairs; i++) {
      const index = journal[2 * i] as number;
      digest ^= digestChange(index, this.#data[index] as number, journal[2 * i + 1] as number);
    }
    this.#store(journal, 2 * this.#pairs, AT.digest);
    this.#store(journal, 2 * this.#pairs + 1, digest);
    const pairs = this.#pairs + 1;
    this.#store(this.#control, CONTROL.check, this.#check(pairs));
    this.#store(this.#control, CONTROL.pairs, pairs);
    this.#apply(pairs);
  }

  /** Finishes the step that a dead process had committed. False if the journal is damaged. */
  replay(): boolean {
    const pairs = this.#control[CONTROL.pairs] as number;
    if (pairs === 0) return true;
    if (pairs > JOURNAL_PAIRS || this.#check(pairs) !== this.#control[CONTROL.check]) return false;
    for (let i = 0; i < pairs; i++) if (!((this.#words[2 * i] as number) < this.#data.length)) return false;
    this.#apply(pairs);
    return true;
  }

  #apply(pairs: number): void {
    for (let i = 0; i < pairs; i++)
      this.#store(this.#data, this.#words[2 * i] as number, this.#words[2 * i + 1] as number);
    this.#store(this.#control, CONTROL.pairs, 0);
  }

  #check(pairs: number): number {
    let check = 0x444d4c47;
    for (let i = 0; i < 2 * pairs; i++) {
      check = Math.imul(check ^ (this.#words[i] as number), 0x9e3779b1);
      check ^= check >>> 15;
    }
    return check >>> 0;
  }
}
