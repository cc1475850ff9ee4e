import { SECTOR_BYTES, serialQueue } from '@dmlog/base';
import type { RegionBitmap } from '@dmlog/bitmap';
import { alignedBuffer } from '@dmlog/block-device';
import {
  BLOCK_BYTES,
  copyRange,
  type LegIo,
  type openLegs,
  type SurveyedLeg,
} from '@dmlog/block-device/internal';
import type { RecordedLegs } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import { BUFFER_BYTES_MAX } from './copy-limits.js';
import { type MirrorGeometry, rangeOfRegions } from './region-range.js';

const DONE_MAX = 1024;

interface CopiesToStaleLegsInit {
  readonly parameters: MirrorGeometry;
  readonly legs: {
    survey(): Promise<readonly SurveyedLeg[] | null>;
    readRecord(): Promise<RecordedLegs | null>;
    /** Absent: any region may hold data. */
    unwritten?(): Pick<RegionBitmap, 'get'> | null;
  };
  readonly openLegs: typeof openLegs;
}

/**
 * Copies single regions to the stale legs of a table that takes no write. The log records nothing of
 * that, so the next table copies them again.
 */
export class CopiesToStaleLegs {
  readonly #init: CopiesToStaleLegsInit;
  readonly #underWay = new Map<number, Promise<boolean[]>>();
  /** Regions that have reached all legs. The kernel asks before each read, however small. */
  readonly #done = new Map<number, boolean[]>();
  #buffer: Uint8Array | null = null;
  #oldData: Uint8Array | null = null;
  readonly #enqueue = serialQueue();

  constructor(init: CopiesToStaleLegsInit) {
    this.#init = init;
  }

  get isBusy(): boolean {
    return this.#underWay.size > 0;
  }

  /** Resolves with whether each surveyed leg has the region's data afterwards. Empty: unknown. Never rejects. */
  copy(region: number, legs = this.#init.legs): Promise<boolean[]> {
    const known = this.#done.get(region) ?? this.#underWay.get(region);
    if (known !== undefined) return Promise.resolve(known);
    const copied = this.#enqueue(() => this.#copy(region, legs))
      .catch(() => [])
      .finally(() => this.#underWay.delete(region));
    this.#underWay.set(region, copied);
    return copied;
  }

  async #copy(region: number, legs: CopiesToStaleLegsInit['legs']): Promise<boolean[]> {
    const { parameters, openLegs } = this.#init;
    const [table, record] = await Promise.all([legs.survey(), legs.readRecord()]);
    if (legs.unwritten?.()?.get(region) === true) return table?.map(() => true) ?? [];
    const sources: LegIo[] = [];
    const stale = new Map<LegIo, number>();
    const current = table?.map(() => false) ?? [];
    for (const [at, { identity, deviceNumber, offsetSectors, name = '' }] of table?.entries() ?? []) {
      if (identity === null || deviceNumber === null) continue;
      const entries = record?.devices.filter((one) => one.identity === identity) ?? [];
      // Disks may share an identity.
      if (entries.length > 1) continue;
      const isSource = entries.some(isComplete);
      const [opened] = await openLegs([{ name, deviceNumber, offsetSectors }]).catch(() => []);
      current[at] = isSource;
      if (opened === undefined) continue;
      if (isSource) sources.push(opened);
      else stale.set(this.#withoutEqualWrites(opened), at);
    }
    this.#buffer ??= this.#newBuffer();
    const job = { sources, buffer: this.#buffer, isAborted: () => false, onRewritten: () => {} };
    // One at a time, because a leg that fails would end the copy for the others.
    for (const [leg, at] of sources.length > 0 ? stale : [])
      current[at] = (await copyRange({ ...job, legs: [leg] }, rangeOfRegions(parameters, region))) === null;
    await Promise.allSettled([...sources, ...stale.keys()].map((leg) => leg.close()));
    if (this.#done.size >= DONE_MAX) this.#done.clear();
    if (current.length > 0 && !current.includes(false)) this.#done.set(region, current);
    return current;
  }

  /** Only the leg shows what it lacks. A write would fill a thin disk, and fail on a disk that has become read-only. */
  #withoutEqualWrites(leg: LegIo): LegIo {
    return {
      place: leg.place,
      read: (target, position) => leg.read(target, position),
      close: () => leg.close(),
      write: async (data, position) => {
        this.#oldData ??= this.#newBuffer();
        const old = this.#oldData.subarray(0, data.byteLength);
        const isEqual = await leg.read(old, position).then(
          () => Buffer.compare(old, data) === 0,
          () => false,
        );
        if (!isEqual) await leg.write(data, position);
      },
    };
  }

  #newBuffer(): Uint8Array {
    const regionBytes = this.#init.parameters.regionSizeSectors * SECTOR_BYTES;
    return alignedBuffer(Math.max(BLOCK_BYTES, Math.min(regionBytes, BUFFER_BYTES_MAX)));
  }
}
