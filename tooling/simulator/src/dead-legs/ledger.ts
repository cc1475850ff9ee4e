import type { RecordedLegs } from '@dmlog/log';
import { excuse } from '../excuses.js';
import { SimulationFailure } from '../failure.js';
import { type Bio, FLUSH } from '../kernel/bio.js';
import { BLOCKS, EMPTY } from '../legs.js';
import type { LogDisk } from '../log-disk.js';
import type { Disk, DiskPath } from './disk.js';
import { keepsAllLegs, LARGE_HOT_BYTES, type LegParameters } from './parameters.js';

/** What the mirror has promised to its users, and the checks of that. Each throws a `SimulationFailure`. */
export class Ledger {
  /** The newest acknowledged write of each block. */
  readonly acknowledged: number[];
  /** Of those, what a power cut must not take. */
  readonly #synced: number[];
  /** Regions with a write that has not ended. */
  readonly busy = new Set<number>();
  /** Faults since the mirror was last seen whole. It hides a single one from its users. */
  faultCount = Number.POSITIVE_INFINITY;
  /** Of those, the ones that harm no leg: power cuts, and deaths of the daemon. */
  harmlessCount = 0;
  /** Of those, the ones after which the mirror has a leg to spare again. */
  survivedCount = 0;
  /** The daemon has seen all legs in sync, and so can tell which of them falls behind. */
  wasWhole = false;
  /** Each machine has a file that calls the image outdated. A cluster then trusts only its first leg. */
  isLogOutdated = false;
  /**
   * A table without `handle_errors` has hidden a loss that no log can prevent. The mirror must still notice, and
   * end with equal legs.
   */
  isPastLimit = false;
  /** This disk has lost its cache under a table that is still live. See `LostCaches`. */
  lostCache: Disk | null = null;
  /** The disks whose path has failed since the mirror was last whole. A node's report of that outlives a reload. */
  readonly failedSinceWhole = new Set<Disk>();
  /** Regions in which some disk has had a bad sector. */
  readonly badRegions = new Set<number>();
  /** Those that no complete leg could read for a copy. The legs may differ there. */
  readonly lostRegions = new Set<number>();
  /** Disks that have every region which is never written. Empty while a copy of everything is due. */
  readonly #settled = new Set<Disk>();
  readonly #parameters: LegParameters;
  #writes = 0;
  /** When the mirror was last seen whole, no disk had failed under its table. */
  #isUnharmed = false;

  /** `unwritten`: the least that a block may hold before its first write. */
  constructor(parameters: LegParameters, unwritten = 0) {
    this.#parameters = parameters;
    this.acknowledged = Array<number>(parameters.regionCount * BLOCKS).fill(unwritten);
    this.acknowledged.fill(EMPTY, (parameters.firstRegionCount ?? parameters.regionCount) * BLOCKS);
    this.#synced = parameters.haveCaches ? [...this.acknowledged] : this.acknowledged;
  }

  /** A read or a write of a whole region, or an fsync. Its floor is what it has to return or to keep. */
  begin(region: number, isWrite: boolean): Bio {
    const [from, to] =
      region === FLUSH ? [0, this.acknowledged.length] : [region * BLOCKS, (region + 1) * BLOCKS];
    if (isWrite && region !== FLUSH) this.busy.add(region);
    const value = isWrite ? ++this.#writes : 0;
    return { region, isWrite, from, to, value, left: 0, errors: 0, floor: this.acknowledged.slice(from, to) };
  }

  end({ region, isWrite, from, to, value, floor }: Bio, ok: boolean): void {
    if (!isWrite) return;
    this.busy.delete(region);
    if (!ok) return;
    if (region !== FLUSH) this.acknowledged.fill(value, from, to);
    else
      for (const [block, before] of floor.entries()) {
        // The block may have been lost during the fsync.
        const kept = Math.min(before, this.acknowledged[block] as number);
        this.#synced[block] = Math.max(this.#synced[block] as number, kept);
      }
  }

  /** The region's data is gone. Later writes count again. */
  lose(region: number): void {
    this.lostRegions.add(region);
    for (const floors of [this.acknowledged, this.#synced])
      floors.fill(EMPTY, region * BLOCKS, (region + 1) * BLOCKS);
  }

  /** The caches are gone, and the file system knows that. */
  powerCut(): void {
    for (const [block, value] of this.#synced.entries()) this.acknowledged[block] = value;
  }

  hasAllData({ visible, durable }: Pick<Disk, 'visible' | 'durable'>): boolean {
    return lacking(visible, this.acknowledged) < 0 && lacking(durable, this.#synced) < 0;
  }

  /** All these disks work, are in every table, and are in sync on the log device. */
  sawWhole(disks: readonly Disk[], hasTableSeenFault: boolean): void {
    this.faultCount = 0;
    this.harmlessCount = this.survivedCount = 0;
    if (!hasTableSeenFault) this.failedSinceWhole.clear();
    this.#isUnharmed = !hasTableSeenFault;
    this.wasWhole = true;
    const { kind, clustered } = this.#parameters;
    // A core log is copied whole. A cluster doubts what was copied before a failed flush, or a node's death.
    if (kind === 'disk' && !clustered) for (const disk of disks) this.#settled.add(disk);
  }

  /** The mirror must know that every leg has all data, and go on with any of them. */
  get isEveryLegComplete(): boolean {
    const isPromised = keepsAllLegs(this.#parameters) && !this.#parameters.clustered;
    return isPromised && this.#isUnharmed && this.faultCount === this.harmlessCount;
  }

  /** There is a reason to copy everything. */
  copyAll(): void {
    this.#settled.clear();
  }

  /** I4. */
  checkRead(node: number, { region, floor }: Bio, name: string, values: readonly number[]): void {
    const at = lacking(values, floor);
    if (at < 0 || this.isPastLimit || this.lostRegions.has(region)) return;
    if (name === this.lostCache?.name && excuse('lost-cache-read')) return;
    const what = `read write ${values[at]} from ${name}, but ${floor[at]} had been acknowledged`;
    throw new SimulationFailure('I4', what, { node, region });
  }

  /** I4, for direct reads that no program makes. A disk whose path fails may work again at any moment. */
  checkReadPath(node: number, paths: readonly DiskPath[], region?: number): void {
    const floor =
      region === undefined
        ? this.acknowledged
        : this.acknowledged.map((value, block) => (Math.floor(block / BLOCKS) === region ? value : EMPTY));
    for (const { disk } of paths) {
      const block = disk?.state === 'plugged' ? lacking(disk.visible, floor) : -1;
      if (block < 0 || (disk === this.lostCache && excuse('lost-cache-read'))) continue;
      const what = `reads may go to ${disk?.name}, which lacks write ${this.acknowledged[block]}`;
      throw new SimulationFailure('I4', what, { node, region: Math.floor(block / BLOCKS) });
    }
  }

  /** I1, for regions in which a write bypasses the log, or would if it came now. */
  checkHotWrites(node: number, regions: readonly number[], logDisk: LogDisk): void {
    const region = regions.find((one) => logDisk.isClean(one));
    if (region === undefined || this.isLogOutdated) return;
    throw new SimulationFailure('I1', 'a write may bypass the log, and the image says clean', {
      node,
      region,
    });
  }

  /** I6. */
  checkRecord(record: RecordedLegs | null, disks: readonly Disk[]): void {
    if (this.isPastLimit) return;
    const legs = record?.devices ?? [];
    for (const { name, staleSince } of this.isLogOutdated && this.#parameters.clustered
      ? legs.slice(0, 1)
      : legs) {
      if (staleSince !== null && this.isEveryLegComplete)
        throw new SimulationFailure('I6', `${name} has never failed, and the log device calls it stale`);
      const disk = disks.find((one) => one.name === name);
      const block = staleSince === null && disk !== undefined ? lacking(disk.durable, this.#synced) : -1;
      if (block < 0 || disk === this.lostCache) continue;
      const what = `${name} lacks write ${this.#synced[block]}, and the log device calls it complete`;
      throw new SimulationFailure('I6', what, { region: Math.floor(block / BLOCKS) });
    }
  }

  /** A write of the mirror has reached this disk. Only a labelled disk has to know of it. */
  checkWrite(_node: number, _region: number, _to: Disk): void {}

  /** I7. */
  checkCopy(node: number, region: number, to: Disk): void {
    const { hotRegions, hotBytesMax } = this.#parameters;
    // All regions of a hot extent are dirty.
    const extentOf = (one: number): number => (hotBytesMax === LARGE_HOT_BYTES ? one >> 2 : one);
    if (!this.#settled.has(to) || hotRegions.some((one) => extentOf(one) === extentOf(region))) return;
    throw new SimulationFailure('I7', `a region that was never written is copied to ${to.name} again`, {
      node,
      region,
    });
  }
}

/** The first place at which `values` is older than `floor`; −1: none. */
export function lacking(values: readonly number[], floor: readonly number[]): number {
  return floor.findIndex((least, i) => (values[i] as number) < least);
}
