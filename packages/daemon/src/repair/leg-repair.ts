import { errorText, SECTOR_BYTES, sleep } from '@dmlog/base';
import { alignedBuffer } from '@dmlog/block-device';
import { BLOCK_BYTES, type LegPlace, piecesOf, type Range, unreadableOf } from '@dmlog/block-device/internal';
import type { RepairStatus } from '@dmlog/control/internal';
import type { Logger } from '../base/logging.js';
import type { RepairableLegs, Rewrite, Served } from '../requests/served.js';
import { Pace } from '../resync/copy-limits.js';
import type { LostBlocks } from '../resync/lost-blocks.js';

/** The search reads this much at once, and block by block if that fails. */
const SEARCH_BYTES = 2 ** 20;
/** A leg with more unreadable blocks than this at one time is dropped: 4 MiB. */
export const BAD_BLOCKS_MAX = 1024;
/** The share of time that the search takes of its leg. */
const SEARCH_PERCENT = 50;
/** Blocks that could not be rewritten are tried again after this time. It doubles while no leg has them. */
const RETRY_MS = 1000;
const RETRY_MS_MAX = 600_000;

export interface LegRepairInit {
  readonly uuid: string;
  readonly deviceNumber: string;
  /** Whether the daemon may read and write these legs itself. */
  readonly mayUse: (legs: readonly LegPlace[]) => Promise<boolean>;
  /** Whether the mirror's device is resumed, and its table has these legs. */
  readonly isInUse: (legs: readonly LegPlace[]) => Promise<boolean>;
  /** The log of the mirror's live table. */
  readonly live: () => Served | null;
  readonly withoutRequests: Rewrite['withoutRequests'];
  readonly lostBlocks: Pick<LostBlocks, 'of'>;
  readonly isPaused: () => boolean;
  readonly bytesPerSecond: () => number;
  readonly logger: Logger;
}

/** What one step works with. */
interface Mirror {
  readonly log: RepairableLegs;
  readonly leg: LegPlace;
  /** The other complete legs. */
  readonly sources: readonly LegPlace[];
  readonly bytes: number;
}

const sectorsIn = (blocks: readonly Range[]): number =>
  blocks.reduce((sum, { length }) => sum + length / SECTOR_BYTES, 0);

const placeOf = (blocks: readonly Range[]): string =>
  `${sectorsIn(blocks)} sectors, from sector ${(blocks[0]?.from ?? 0) / SECTOR_BYTES} of the mirror on`;

/**
 * Finds the bad sectors of a leg that has failed a read, and has them rewritten from another leg. The kernel
 * does not report which sector failed, so the whole leg is read.
 */
export class LegRepair {
  isRunning = false;
  readonly #init: LegRepairInit;
  readonly #pace = new Pace();
  #name: string;
  /** The search wraps around the leg from this position, with `#bytesLeft` to go. Infinity: the whole leg. */
  #position = 0;
  #bytesLeft = 0;
  /** Unreadable blocks by their position, and those of them that no other leg can read. */
  readonly #bad = new Map<number, Range>();
  #lost: Range[] = [];
  #repairedSectors = 0;
  #retryAtMs = 0;
  #retryMs = RETRY_MS;
  #isClosed = false;

  constructor(init: LegRepairInit) {
    this.#init = init;
    this.#name = init.deviceNumber;
  }

  get status(): RepairStatus {
    return {
      leg: this.#name,
      isRunning: this.isRunning,
      repairedSectors: this.#repairedSectors,
      lostSectors: sectorsIn(this.#lost),
      ...(this.#lost[0] === undefined ? {} : { firstLostSector: this.#lost[0].from / SECTOR_BYTES }),
    };
  }

  /** The leg has failed a read. A search that is under way goes round once more from where it is. */
  begin(): void {
    this.#bytesLeft = Number.POSITIVE_INFINITY;
    if (this.isRunning) return;
    this.isRunning = true;
    void this.#run();
  }

  /** A copy or a scrub has rewritten sectors of the leg. */
  count(name: string, sectors: number): void {
    this.#name = name || this.#name;
    this.#repairedSectors += sectors;
  }

  close(): void {
    this.#isClosed = true;
  }

  async #run(): Promise<void> {
    const { logger, uuid } = this.#init;
    const buffer = alignedBuffer(SEARCH_BYTES);
    this.#name = this.#mirror()?.leg.name || this.#name;
    this.#log('warn', 'has failed a read. Reads go to another leg, and the daemon looks for bad sectors');
    while (!this.#isClosed && (this.#bytesLeft > 0 || this.#bad.size > 0)) {
      const waitMs = await this.#step(buffer).catch((error: unknown) => {
        logger.debug({ uuid, err: error }, `a repair has to wait: ${errorText(error)}`);
        return RETRY_MS;
      });
      if (waitMs > 0) await sleep(waitMs, { ref: false });
    }
    this.isRunning = false;
  }

  /** Null while the complete legs are not known. Ends the repair if this leg is none of them. */
  #mirror(): Mirror | null {
    const served = this.#init.live();
    const legs = served?.repairable?.completeLegs() ?? null;
    if (served?.repairable === undefined || legs === null) return null;
    const leg = legs.find(({ deviceNumber }) => deviceNumber === this.#init.deviceNumber);
    const sources = legs.filter((other) => other !== leg);
    if (leg !== undefined && sources.length > 0)
      return { log: served.repairable, leg, sources, bytes: served.parameters.targetSectors * SECTOR_BYTES };
    this.#end();
    return null;
  }

  /** Returns how long to wait before the next step. */
  async #step(buffer: Uint8Array): Promise<number> {
    const { isPaused, mayUse, bytesPerSecond } = this.#init;
    const mirror = isPaused() ? null : this.#mirror();
    if (mirror === null) return RETRY_MS;
    if (this.#bytesLeft === Number.POSITIVE_INFINITY) {
      this.#bytesLeft = mirror.bytes;
      if (!(await mayUse([mirror.leg, ...mirror.sources]))) {
        this.#log('warn', 'is not searched: a leg was pulled, or lies on a mirror of this daemon');
        return this.#end();
      }
    }
    if (this.#bad.size > BAD_BLOCKS_MAX) return this.#drop(mirror, 'has too many unreadable sectors');
    if (this.#bad.size > 0 && performance.now() >= this.#retryAtMs) return this.#rewrite(mirror, buffer);
    if (this.#bytesLeft <= 0) return RETRY_MS;
    return this.#pace.waitMs(performance.now(), bytesPerSecond()) || this.#search(mirror, buffer);
  }

  async #search(mirror: Mirror, buffer: Uint8Array): Promise<number> {
    const { leg, bytes } = mirror;
    const from = this.#position < bytes ? this.#position : 0;
    const length = Math.min(buffer.byteLength, bytes - from);
    const beganMs = performance.now();
    this.#pace.began(length);
    if ((await unreadableOf(leg, [{ from, length }], buffer)).length > 0) {
      const blocks = piecesOf({ from, length }, BLOCK_BYTES);
      const bad = await unreadableOf(leg, blocks, buffer);
      // A repair of a dead leg would be in vain, and costs a cluster a halt.
      if (bad.length === blocks.length && (await failsFarFrom(from, mirror, buffer)))
        return this.#drop(mirror, 'cannot be read at all');
      for (const block of bad) {
        if (!this.#bad.has(block.from)) this.#retryAtMs = 0;
        this.#bad.set(block.from, block);
      }
    }
    this.#pace.ended(beganMs, performance.now(), SEARCH_PERCENT);
    this.#position = from + length;
    this.#bytesLeft -= length;
    return 0;
  }

  async #rewrite(mirror: Mirror, buffer: Uint8Array): Promise<number> {
    const { log, leg, sources } = mirror;
    const { uuid, lostBlocks, withoutRequests, isPaused, isInUse } = this.#init;
    // A log is live before its RESUME is answered, and after a suspend that found no daemon (rule: copy only under a
    // table in use).
    if (!(await isInUse([leg, ...sources]))) return RETRY_MS;
    // A program may have written some of them meanwhile.
    const bad = await unreadableOf(leg, [...this.#bad.values()], buffer);
    // A rebuilt leg can read a block that its copy has skipped, and never got the data. This disk may give it up yet.
    const skipped = lostBlocks.of(uuid).map(({ sector }) => sector * SECTOR_BYTES);
    let lost = bad;
    const written: Range[] = [];
    for (const source of sources) {
      const unreadable = await unreadableOf(source, lost, buffer);
      const lacking = lost.filter((block) => unreadable.includes(block) || skipped.includes(block.from));
      const blocks = lost.filter((block) => !lacking.includes(block));
      const isStopped = (): boolean => this.#isClosed || isPaused();
      if (blocks.length > 0)
        written.push(...(await log.rewrite({ leg, source, blocks, buffer, withoutRequests, isStopped })));
      lost = lacking;
    }
    if ((await unreadableOf(leg, written, buffer)).length > 0)
      return this.#drop(mirror, 'cannot read sectors that were rewritten');
    this.#repairedSectors += sectorsIn(written);
    if (written.length > 0)
      this.#log(
        'warn',
        `could not read ${placeOf(written)}. They were rewritten: look at that disk's health`,
      );
    if (lost.length > this.#lost.length)
      this.#log('error', `CANNOT READ ${placeOf(lost)}, nor can another leg. Write them anew, from a backup`);
    this.#lost = lost;
    this.#bad.clear();
    for (const block of bad) if (!written.includes(block)) this.#bad.set(block.from, block);
    this.#retryMs = this.#bad.size > lost.length ? RETRY_MS : Math.min(RETRY_MS_MAX, 2 * this.#retryMs);
    this.#retryAtMs = performance.now() + this.#retryMs;
    return 0;
  }

  #drop({ log, leg }: Mirror, why: string): number {
    this.#log('error', `${why}: it is dropped if another leg works`);
    log.dropLeg(leg.deviceNumber);
    return this.#end();
  }

  #end(): number {
    this.#bytesLeft = 0;
    this.#bad.clear();
    this.#lost = [];
    this.#retryMs = RETRY_MS;
    return 0;
  }

  #log(level: 'warn' | 'error', what: string): void {
    this.#init.logger[level]({ uuid: this.#init.uuid, leg: this.#name }, `leg ${this.#name} ${what}`);
  }
}

/** Whether the leg also fails to read a block half a mirror away from this position. */
async function failsFarFrom(position: number, { leg, bytes }: Mirror, buffer: Uint8Array): Promise<boolean> {
  const from = Math.floor(((position + bytes / 2) % bytes) / BLOCK_BYTES) * BLOCK_BYTES;
  const block = { from, length: Math.min(BLOCK_BYTES, bytes - from) };
  return (await unreadableOf(leg, [block], buffer)).length > 0;
}
