import type { Random } from '../random.js';
import { Pages } from './pages.js';

/** The file of a witness on one machine's root file system, with its page cache. */
export class WitnessFile {
  /** Null: there is no such file. */
  size: number | null = null;
  cached = new Pages();
  durable = new Pages();
  /** It cannot be read or written for now. */
  fails = false;
  /** It is not there, and cannot be made. */
  readonly isReadOnly: boolean;
  /** The process that is in a write with `O_DSYNC`, whose data is in the cache. */
  syncer: { readonly dead?: boolean } | null = null;
  #durableSize = 0;
  #isLinked = false;

  constructor(isReadOnly: boolean) {
    this.isReadOnly = isReadOnly;
  }

  sync(): void {
    this.syncer = null;
    this.durable.copyFrom(this.cached);
    this.#durableSize = this.size ?? 0;
  }

  syncDirectory(): void {
    this.#isLinked = this.size !== null;
  }

  remove(): void {
    [this.size, this.cached, this.durable] = [null, new Pages(), new Pages()];
    [this.#durableSize, this.#isLinked] = [0, false];
  }

  /** Each sector in the cache is lost, or gets to the medium. */
  losePower(random: Random): void {
    this.syncer = null;
    if (this.size === null) return;
    this.#isLinked ||= random.chance(0.5);
    if (!this.#isLinked) return this.remove();
    if (this.size > this.#durableSize && random.chance(0.5)) this.size = this.#durableSize;
    else this.durable.copyFrom(this.cached, () => random.chance(0.5));
    this.#durableSize = this.size ?? 0;
    this.cached = new Pages();
    this.cached.copyFrom(this.durable);
  }
}
