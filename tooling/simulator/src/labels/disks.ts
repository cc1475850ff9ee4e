/** Disks for the copies of a labelled mirror's log. They fail, and the power fails in the middle of writes. */

import type { RawDisk } from '@dmlog/legs/internal';
import type { Random } from '../random.js';
import { SECTOR_BYTES } from '../system/pages.js';

const PAGE_BYTES = 4096;
/** A transfer ends after so many turns at most, so those under way end in any order. */
const TURNS_MAX = 6;

/** The process is gone: nothing that it has begun ends, and nothing more begins. */
export class Stopped extends Error {}

/** One life of a process. */
export class Life {
  isOver = false;
  /** It ends at the write with this number. */
  endsAt = Number.POSITIVE_INFINITY;
  writes = 0;
}

export class ModelDisk {
  readonly name: string;
  /** Every transfer fails. */
  isDead = false;
  /** It dies at the write with this number. */
  diesIn = Number.POSITIVE_INFINITY;
  /** The last write of each region. Absent: what the disk held before. */
  readonly data = new Map<number, number>();
  readonly #pages = new Map<number, Uint8Array>();

  constructor(name: string) {
    this.name = name;
  }

  open(life: Life, random: Random): RawDisk {
    const turn = async (): Promise<void> => {
      for (let turns = random.below(TURNS_MAX); turns > 0; turns--) await null;
    };
    return {
      name: this.name,
      read: async (target, position) => {
        await turn();
        if (life.isOver || this.isDead) throw new Error(`${this.name} cannot be read`);
        for (let at = 0; at < target.byteLength; at += PAGE_BYTES) target.set(this.#page(position + at), at);
      },
      write: async (source, position) => {
        if (life.isOver) throw new Stopped();
        await turn();
        const wasDead = this.isDead;
        life.isOver ||= ++life.writes >= life.endsAt;
        this.isDead ||= --this.diesIn <= 0;
        if (this.isDead) this.diesIn = Number.POSITIVE_INFINITY;
        const isTorn = life.isOver || this.isDead;
        for (let at = 0; at < source.byteLength && !wasDead; at += SECTOR_BYTES)
          if (!isTorn || random.chance(0.6))
            this.#page(position + at).set(
              source.subarray(at, at + SECTOR_BYTES),
              (position + at) % PAGE_BYTES,
            );
        if (isTorn) throw new Error(`${this.name} cannot be written`);
      },
      close: async () => {},
    };
  }

  #page(position: number): Uint8Array {
    const index = Math.floor(position / PAGE_BYTES);
    const page = this.#pages.get(index) ?? new Uint8Array(PAGE_BYTES);
    this.#pages.set(index, page);
    return page;
  }
}
