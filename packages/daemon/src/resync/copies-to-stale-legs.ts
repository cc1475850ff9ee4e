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
import type { LogParameters, RecordedLegs } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import { BUFFER_BYTES_MAX } from './copy-limits.js';

interface CopiesToStaleLegsInit {
  readonly parameters: Pick<LogParameters, 'regionSizeSectors' | 'targetSectors'>;
  readonly legs: {
    survey(): Promise<readonly SurveyedLeg[] | null>;
    readRecord(): Promise<RecordedLegs | null>;
    /** Absent: any region may hold data. */
    unwritten?(): RegionBitmap | null;
  };
  readonly openLegs: typeof openLegs;
}

/**
 * Copies single regions to the stale legs of a table that takes no write. The log records nothing of
 * that, so the next table copies them again.
 */
export class CopiesToStaleLegs {
  readonly #init: CopiesToStaleLegsInit;
  readonly #underWay = new Map<number, Promise<void>>();
  #buffer: Uint8Array | null = null;
  readonly #enqueue = serialQueue();

  constructor(init: CopiesToStaleLegsInit) {
    this.#init = init;
  }

  get isBusy(): boolean {
    return this.#underWay.size > 0;
  }

  /** Resolves when each stale leg that works has the region, or no complete leg can be read. Never rejects. */
  copy(region: number): Promise<void> {
    const known = this.#underWay.get(region);
    if (known !== undefined) return known;
    const copied = this.#enqueue(() => this.#copy(region))
      .catch(() => {})
      .finally(() => this.#underWay.delete(region));
    this.#underWay.set(region, copied);
    return copied;
  }

  async #copy(region: number): Promise<void> {
    const { legs, parameters, openLegs } = this.#init;
    const [table, record] = await Promise.all([legs.survey(), legs.readRecord()]);
    if (legs.unwritten?.()?.get(region) === true) return;
    const sources: LegIo[] = [];
    const stale: LegIo[] = [];
    for (const { identity, deviceNumber, offsetSectors, name = '' } of table ?? []) {
      if (identity === null || deviceNumber === null) continue;
      const entries = record?.devices.filter((one) => one.identity === identity) ?? [];
      // Disks may share an identity.
      if (entries.length > 1) continue;
      const isSource = entries.some(isComplete);
      const opened = await openLegs([{ name, deviceNumber, offsetSectors }]).catch(() => []);
      (isSource ? sources : stale).push(...opened);
    }
    const regionBytes = parameters.regionSizeSectors * SECTOR_BYTES;
    const from = region * regionBytes;
    const length = Math.min(regionBytes, parameters.targetSectors * SECTOR_BYTES - from);
    this.#buffer ??= alignedBuffer(Math.max(BLOCK_BYTES, Math.min(regionBytes, BUFFER_BYTES_MAX)));
    const job = { sources, buffer: this.#buffer, isAborted: () => false, onRewritten: () => {} };
    // One at a time, because a leg that fails would end the copy for the others.
    for (const leg of sources.length > 0 ? stale : [])
      await copyRange({ ...job, legs: [leg] }, { from, length });
    await Promise.allSettled([...sources, ...stale].map((leg) => leg.close()));
  }
}
