/** Blocks of one region: a write may reach some of them only. */
export const BLOCKS = 2;
export const LEG_COUNT = 2;
/** In place of a write's number, on a disk that was never written: older than all. */
export const EMPTY = -2;

/**
 * The legs of the mirror, shared by all nodes: for each block the number of the last write that reached it. A
 * write is visible at once, and stays in a volatile cache until the leg is flushed.
 *
 * What may fail:
 * - a cut of the legs' power takes any part of what was not flushed,
 * - a leg fails and comes back with what it had,
 * - a leg fails one flush, loses any part of what was in its cache, and works again,
 * - another disk is put in the place of a leg.
 */
export class Legs {
  readonly regions: number;
  readonly visible: readonly [Float64Array, Float64Array];
  readonly durable: readonly [Float64Array, Float64Array];
  /** Newest acknowledged write of each block. */
  readonly acknowledged: Float64Array;
  /** Regions with a write that has not ended. No other node writes them then, which a file system sees to. */
  readonly busy = new Set<number>();
  readonly failed: [boolean, boolean] = [false, false];
  /** The next flush of the leg fails, whatever asks for it, and takes what was in its cache. */
  readonly failsFlush: [boolean, boolean] = [false, false];
  /** Regions whose legs differ, or could after a cut of the power: they have to be dirty. */
  readonly suspects = new Set<number>();
  /** Those of them whose legs differ. */
  readonly differing = new Set<number>();
  /** Suspects that were written or flushed since {@link forgetJudged}. Some are named twice. */
  readonly judged: number[] = [];
  /** Grows with every change of what is on the legs. */
  version = 0;
  /** What tells the disks from all others, 16 bytes in hexadecimal; null: nothing does. */
  readonly identities: [string | null, string | null] = [null, null];
  /** Of a block in the cache of a leg that fails a flush: it got to the medium. */
  survives: () => boolean = () => false;
  /** A leg has failed a flush, and lost what it had of these regions. */
  onCacheLost: (leg: number, regions: ReadonlySet<number>) => void = () => {};
  #writes = 0;
  /** Blocks that are in a cache, by leg. */
  readonly #cached: readonly [Set<number>, Set<number>] = [new Set(), new Set()];

  /** Equal legs, or legs that differ everywhere in the first `regions` of `regionsMax`. */
  constructor(regions: number, equal: boolean, regionsMax = regions) {
    this.regions = regionsMax;
    const blocks = regionsMax * BLOCKS;
    this.visible = [new Float64Array(blocks), new Float64Array(blocks)];
    this.durable = [new Float64Array(blocks), new Float64Array(blocks)];
    this.acknowledged = new Float64Array(blocks);
    if (equal) return;
    this.visible[1].fill(-1, 0, regions * BLOCKS);
    this.durable[1].fill(-1, 0, regions * BLOCKS);
    for (let region = 0; region < regions; region++) this.#judge(region);
  }

  /** A number for a new write: greater than all before. */
  newValue(): number {
    return ++this.#writes;
  }

  /** Data reaches a block. False: the leg has failed. */
  write(leg: number, block: number, value: number): boolean {
    if (this.failed[leg] === true) return false;
    const blocks = this.visible[leg] as Float64Array;
    blocks[block] = value;
    (this.#cached[leg] as Set<number>).add(block);
    this.#judge(Math.floor(block / BLOCKS));
    return true;
  }

  read(leg: number, block: number): number {
    return (this.visible[leg] as Float64Array)[block] as number;
  }

  /**
   * What is in the caches now, three numbers each: leg, block, value. Given to {@link flushed} it becomes
   * durable, as far as it is still there.
   */
  snapshot(): readonly number[] {
    const blocks: number[] = [];
    for (let leg = 0; leg < LEG_COUNT; leg++)
      for (const block of this.#cached[leg] as Set<number>) blocks.push(leg, block, this.read(leg, block));
    return blocks;
  }

  flushed(blocks: readonly number[]): void {
    for (let i = 0; i < blocks.length; i += 3) {
      const leg = blocks[i] as number;
      const block = blocks[i + 1] as number;
      const value = blocks[i + 2] as number;
      const durable = this.durable[leg] as Float64Array;
      // What was written since is durable already: a flush that took its time, of a machine that stood still,
      // brings nothing back.
      if (!(this.#cached[leg] as Set<number>).has(block)) continue;
      if ((durable[block] as number) < value || this.read(leg, block) === value) durable[block] = value;
      if (this.read(leg, block) === value) (this.#cached[leg] as Set<number>).delete(block);
      this.#judge(Math.floor(block / BLOCKS));
    }
  }

  /**
   * A flush of one leg. False: it has failed. `mayFail` false: a leg that is to fail its next flush waits for
   * another one.
   */
  flushLeg(leg: number, mayFail = true): boolean {
    if (this.failed[leg] === true || (mayFail && this.#refusesFlush(leg))) return false;
    const [visible, durable] = [this.visible[leg] as Float64Array, this.durable[leg] as Float64Array];
    const cached = this.#cached[leg] as Set<number>;
    const blocks = [...cached];
    cached.clear();
    for (const block of blocks) durable[block] = visible[block] as number;
    for (const block of blocks) this.#judge(Math.floor(block / BLOCKS));
    return true;
  }

  /** A flush of both legs that began with this {@link snapshot} ends. False: a leg has failed it. */
  flushBoth(begun: readonly number[], mayFail = true): boolean {
    if (this.failed[0] || this.failed[1]) return false;
    // Both are asked.
    const refused = [0, 1].filter((leg) => mayFail && this.#refusesFlush(leg));
    if (refused.length > 0) return false;
    this.flushed(begun);
    return true;
  }

  #refusesFlush(leg: number): boolean {
    if (this.failsFlush[leg] === false) return false;
    this.failsFlush[leg] = false;
    const regions = this.#dropCache(leg, this.survives);
    for (const region of [...this.suspects]) this.#judge(region);
    this.onCacheLost(leg, regions);
    return true;
  }

  /**
   * Each block in the leg's cache is lost, or gets to the medium. Returns the regions that have lost
   * something.
   */
  #dropCache(leg: number, chance: () => boolean): Set<number> {
    const lost = new Set<number>();
    const [visible, durable] = [this.visible[leg] as Float64Array, this.durable[leg] as Float64Array];
    for (const block of this.#cached[leg] as Set<number>) {
      if (chance()) durable[block] = visible[block] as number;
      else {
        if (visible[block] !== durable[block]) lost.add(Math.floor(block / BLOCKS));
        visible[block] = durable[block] as number;
      }
    }
    (this.#cached[leg] as Set<number>).clear();
    return lost;
  }

  /** The power is gone: each cached block is lost, or was on its way and got there. True if any was lost. */
  cutPower(chance: () => boolean): boolean {
    let lost = false;
    for (const leg of [0, 1]) {
      if (this.#dropCache(leg, chance).size > 0) lost = true;
    }
    // A write that was not flushed may be gone, and the file system knows that. What differs is read from the
    // first leg, and copied from it.
    for (let block = 0; block < this.acknowledged.length; block++) {
      const left = this.visible[0][block] as number;
      if (left < (this.acknowledged[block] as number)) this.acknowledged[block] = left;
    }
    for (const region of [...this.suspects]) this.#judge(region);
    return lost;
  }

  /** Whether a reader of one leg might see something else than a reader of the other. */
  differ(region: number): boolean {
    for (let block = region * BLOCKS; block < (region + 1) * BLOCKS; block++) {
      if (this.visible[0][block] !== this.visible[1][block]) return true;
    }
    return false;
  }

  /** Whether they are in the first `regions`. */
  areEqualUpTo(regions: number): boolean {
    for (const region of this.differing) if (region < regions) return false;
    return true;
  }

  /** These regions are made of other extents from now on, on which anything may be. */
  renew(from: number, to: number): void {
    for (let block = from * BLOCKS; block < to * BLOCKS; block++) {
      for (const leg of [0, 1]) {
        (this.#cached[leg] as Set<number>).delete(block);
        (this.visible[leg] as Float64Array)[block] = -leg;
        (this.durable[leg] as Float64Array)[block] = -leg;
      }
      this.acknowledged[block] = 0;
    }
    for (let region = from; region < to; region++) this.#judge(region);
  }

  /** Another disk is in the place of the leg, with nothing on it. */
  exchange(leg: number): void {
    const name = this.identities[leg] ?? null;
    this.identities[leg] =
      name === null ? null : (BigInt(`0x${name}`) + 256n).toString(16).padStart(name.length, '0');
    (this.#cached[leg] as Set<number>).clear();
    (this.visible[leg] as Float64Array).fill(EMPTY);
    (this.durable[leg] as Float64Array).fill(EMPTY);
    this.failed[leg] = false;
    this.failsFlush[leg] = false;
    for (let region = 0; region < this.regions; region++) this.#judge(region);
  }

  forgetJudged(): void {
    if (this.judged.length > 0) this.judged.length = 0;
  }

  /**
   * Throws where suspects are not what they are by what is on the legs. Costs as much as there are regions.
   */
  verify(): void {
    for (let region = 0; region < this.regions; region++) {
      const suspect = this.#isSuspect(region);
      if (suspect !== this.suspects.has(region) || this.differ(region) !== this.differing.has(region))
        throw new Error(`region ${region} is ${suspect ? '' : 'not '}suspect, and was not judged so`);
    }
  }

  #judge(region: number): void {
    this.version++;
    if (this.#isSuspect(region)) {
      this.suspects.add(region);
      this.judged.push(region);
    } else this.suspects.delete(region);
    if (this.differ(region)) this.differing.add(region);
    else this.differing.delete(region);
  }

  /** The legs differ there, or could after a cut of the power. */
  #isSuspect(region: number): boolean {
    const { visible, durable } = this;
    const a = visible[0];
    const b = visible[1];
    const c = durable[0];
    const d = durable[1];
    for (let block = region * BLOCKS; block < (region + 1) * BLOCKS; block++) {
      const value = a[block];
      if (value !== b[block] || value !== c[block] || value !== d[block]) return true;
    }
    return false;
  }
}
