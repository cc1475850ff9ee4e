import { alignedBuffer } from '@dmlog/block-device';
import { canRead, openLegs, type SurveyedLeg } from '@dmlog/block-device/internal';
import { legReadNext, type SeenLeg, suitsCopier } from '@dmlog/legs/internal';
import {
  type DiskLog,
  type ImageRecord,
  isCleanIn,
  type RecordedLeg,
  type RecordedLegs,
  readImageRecord,
} from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import type { ImageStore, LabelledLegs, Legs } from '../devices/opened-store.js';
import { readStoredRecord } from '../devices/stored-record.js';
import { findLegHealth } from '../failover/tables.js';
import type { MemoryLegs } from '../local-failover/memory-legs.js';
import type { SurvivorProbe } from '../local-failover/survivor-check.js';
import type { TableFacts } from '../local-failover/table-facts.js';
import type { LateReply } from '../requests/served.js';
import type { CopierParts } from '../resync/copier.js';
import { CopiesToStaleLegs } from '../resync/copies-to-stale-legs.js';
import { openRecordingLegs } from '../resync/guarded-legs.js';
import { writableLegs } from '../resync/open-legs.js';

const REPEAT_MS = 1000;

interface StoredImage {
  readonly image: Uint8Array;
  readonly record: ImageRecord;
}

interface HeldTable {
  readonly reply: LateReply;
  readonly uuid: string;
  readonly disk: DiskLog;
  readonly store?: Pick<ImageStore, 'readImage'> | null;
  readonly legs: Legs | null;
  readonly memory: Pick<MemoryLegs, 'saved' | 'hasStale'> | null;
  readonly labelled: LabelledLegs | undefined;
  readonly facts: TableFacts;
  /** Without failover, the reads of a rebuild are never direct. */
  readonly hasFailover: boolean;
  /** Absent: the legs' letters cannot be read. */
  readonly probe: SurvivorProbe | undefined;
  readonly copies: Pick<CopierParts, 'replyValue' | 'openLegs' | 'areReadsStopped'>;
  /** Absent: the real disks are read. */
  readonly canRead?: typeof canRead;
  readonly logger: Logger;
  /** Runs `run` now, or after a hand-over that fails. */
  readonly whenServed: (run: () => void) => void;
}

/**
 * Answers IN_SYNC for a local table that takes no write, is to be replaced, and may have a stale leg. After "no" the
 * kernel reads the first leg, and fails the read if that leg is dead. After "yes" it goes on to any other leg. So the
 * stale legs get the region first.
 */
export class HeldTableQueries {
  /** The last query was put off. */
  isWaiting = false;
  readonly #table: HeldTable;
  /** Made at the first query. Few tables are ever held, and CTR waits for the constructor. */
  #copies: CopiesToStaleLegs | null = null;
  /** The letters as last read. The kernel reads no leg that has failed. */
  #seen: readonly SeenLeg[] = [];
  /** A refused log is restored without its image. */
  readonly #lacksImage: boolean;
  #stored: StoredImage | null = null;

  constructor(table: HeldTable) {
    this.#table = table;
    this.#lacksImage = table.facts.hasWrongFirst;
  }

  #openCopies(): CopiesToStaleLegs {
    const table = this.#table;
    return new CopiesToStaleLegs({
      parameters: table.disk.parameters,
      legs: table.labelled ?? { survey: () => this.#surveyBare(), readRecord: () => this.#bareRecord() },
      openLegs: openRecordingLegs(table.copies.openLegs ?? openLegs, table.labelled),
    });
  }

  get isCopying(): boolean {
    return this.#copies?.isBusy === true;
  }

  /** True: the request is answered later, and the log must not see it. */
  takes(view: FrameView, port: number): boolean {
    const { disk, facts, copies, reply, whenServed } = this.#table;
    if (view.type !== RequestType.IN_SYNC || !(facts.mayReadStale || facts.isFirstStale)) return false;
    const { seq } = view;
    const region = view.region(0);
    if (region >= disk.regionCount || !(disk.hasLostState || suitsCopier(disk.parameters))) return false;
    void this.#callsInSync(region).then((isInSync) => {
      this.isWaiting = isInSync === null;
      if (isInSync !== null) whenServed(() => copies.replyValue(seq, port, Number(isInSync)));
      else setTimeout(() => whenServed(() => reply(seq, port, Errno.EAGAIN)), REPEAT_MS).unref();
    });
    return true;
  }

  /** Null: neither answer is safe yet. */
  async #callsInSync(region: number): Promise<boolean | null> {
    const { facts, legs, disk } = this.#table;
    this.#copies ??= this.#openCopies();
    const [first, ...others] = await this.#copies.copy(region);
    if (first !== true && (await this.#readsStaleFirst(region, this.#copies))) return null;
    if (!facts.mayReadStale || (others.length > 0 && !others.includes(false))) return true;
    if (!others.includes(true) && facts.hasGate) return (await this.#awaitsProof(region)) ? null : false;
    this.#seen = await this.#readLetters().catch(() => this.#seen);
    if (disk.hasLostState && this.#isReadBesideWrites)
      return (await this.#reachesReadable(region, this.#copies)) || null;
    // Without the gate, "no" sends a write to the first leg alone, unless a leg has failed (dm-raid1.c, do_writes).
    const holdsWrites = legs?.hidesFailures?.() !== true && this.#seen.some(({ health }) => health !== 'A');
    // The kernel keeps a "yes" while a write is pending, and reads a stale leg without asking again if no source works.
    if (!facts.hasGate && !holdsWrites) return (await this.#copyFromAnySource(region, this.#copies)) && true;
    if (this.#readsCurrentLeg(others)) return true;
    if (facts.hasGate && (await this.#readsDeadLeg(region, others))) return true;
    if (facts.hasGate) return false;
    // The kernel asks twice for a write. After a "yes", perhaps by an earlier daemon, a "no" sends that write to all
    // legs without a mark. So "no" is the last resort.
    if (this.#seen.slice(1).every(({ health }) => health !== 'A')) return true;
    const current = await this.#copyFromAnySource(region, this.#copies);
    return current && (this.#readsCurrentLeg(current.slice(1)) || this.#readsDeadLeg(region, others));
  }

  /**
   * After either answer the kernel reads the first leg, until that leg has failed one of its requests. So reads that
   * are in the mirror already wait while the leg lacks the region and can be read.
   */
  async #readsStaleFirst(region: number, copies: CopiesToStaleLegs): Promise<boolean> {
    const { uuid, facts, labelled, copies: parts, logger } = this.#table;
    if (!facts.isFirstStale || labelled === undefined || parts.areReadsStopped?.(uuid) === true) return false;
    if ((await this.#copyFromAnySource(region, copies))?.[0] === true) return false;
    this.#seen = await this.#readLetters().catch(() => this.#seen);
    const [leg] = (await labelled.survey().catch(() => null)) ?? [];
    if (leg === undefined || (this.#seen[0]?.health ?? 'A') !== 'A') return false;
    const isRead = await this.#isReadable(leg, region);
    if (isRead && !this.isWaiting)
      logger.error(
        { uuid },
        `I/O waits, because the stale leg ${leg.name} cannot get its data: repair or unplug it`,
      );
    return isRead;
  }

  /** Whether "no" would fail a read that another leg may serve, once a missing leg or the witness is back. */
  async #awaitsProof(region: number): Promise<boolean> {
    const { labelled } = this.#table;
    if (labelled?.isUnproven !== true || (await labelled.findLog().catch(() => null)) !== null) return false;
    this.#seen = await this.#readLetters().catch(() => this.#seen);
    const legs = (await labelled.survey().catch(() => null)) ?? [];
    const [isFirstRead, ...areRead] = await Promise.all(
      legs.map((leg, at) => (this.#seen[at]?.health ?? 'A') === 'A' && this.#isReadable(leg, region)),
    );
    return isFirstRead === false && areRead.includes(true);
  }

  /** A held write keeps its "yes", and the kernel then reads that region without asking (rule: no read beside an uncopied write). */
  get #isReadBesideWrites(): boolean {
    return this.#table.labelled !== undefined && !this.#table.hasFailover;
  }

  /** Whether each leg that the kernel could read has the region after a copy. */
  async #reachesReadable(region: number, copies: CopiesToStaleLegs): Promise<boolean> {
    const current = await this.#copyFromAnySource(region, copies);
    const legs = await this.#table.labelled?.survey().catch(() => null);
    if (current === null || legs == null) return false;
    return legs.every(
      ({ isPulled }, at) =>
        current[at] === true || isPulled === true || (this.#seen[at]?.health ?? 'A') !== 'A',
    );
  }

  /** @param others whether each leg behind the first has the region. */
  #readsCurrentLeg(others: readonly boolean[]): boolean {
    const fallbacks = others.filter((_, at) => (this.#seen[at + 1]?.health ?? 'A') === 'A');
    if (fallbacks.length > 0 && !fallbacks.includes(false)) return true;
    // Rule: stale legs are read last. The kernel asks again if that leg fails too.
    return others[legReadNext(this.#seen) - 1] === true;
  }

  /**
   * Whether the kernel would fail on a dead leg, and then ask again for a later one. A labelled leg is read that early
   * only if it was complete when the table was loaded, and without a letter it has missed no write since. A bare leg
   * may work again at any moment, so it must be gone for good, or have the region.
   */
  async #readsDeadLeg(region: number, others: readonly boolean[]): Promise<boolean> {
    const { labelled, legs, uuid } = this.#table;
    const place = legReadNext(this.#seen);
    const hasLater = others.some((isCurrent, at) => isCurrent && at + 1 < place);
    if (!hasLater) return false;
    const leg = (await (labelled?.survey() ?? legs?.survey?.(uuid))?.catch(() => null))?.[place];
    if (leg === undefined) return false;
    if (labelled === undefined && leg.isPulled === true) return true;
    return (
      (labelled !== undefined || (await this.#hasKept(leg, region))) && !(await this.#isReadable(leg, region))
    );
  }

  /** A stale bare leg that is not new lacks only dirty regions. */
  async #hasKept({ identity }: SurveyedLeg, region: number): Promise<boolean> {
    const { disk, memory, facts } = this.#table;
    const stored = identity === null || !facts.hasGate || memory?.hasStale ? null : await this.#readStored();
    if (stored?.record.regionSizeSectors !== disk.parameters.regionSizeSectors) return false;
    const [entry, twin] = stored.record.devices.filter((leg) => leg.identity === identity);
    return entry?.isNew === false && twin === undefined && isCleanIn(stored.image, region);
  }

  async #isReadable({ deviceNumber, offsetSectors }: SurveyedLeg, region: number): Promise<boolean> {
    const sectors = [0, offsetSectors + region * this.#table.disk.parameters.regionSizeSectors];
    const reads = sectors.map((sector) =>
      (this.#table.canRead ?? canRead)(deviceNumber, sector).catch(() => false),
    );
    return (await Promise.all(reads)).includes(true);
  }

  /**
   * Like `CopiesToStaleLegs.copy`, but a labelled source may be back as a device that the table lacks. Null: there is
   * none. "Yes" then risks a stale read, and "no" an unlogged write. So I/O waits, and a suspend waits with it.
   */
  async #copyFromAnySource(region: number, copies: CopiesToStaleLegs): Promise<boolean[] | null> {
    const { labelled } = this.#table;
    if (labelled === undefined) return [];
    const log = await labelled.findLog().catch(() => null);
    if (log === null || log.sources.length === 0) return null;
    const current = await copies.copy(region, {
      survey: () => surveyWithSources(labelled, log.sources),
      readRecord: async () => log.record,
      unwritten: () => ({ get: () => log.written?.get(region) === false }),
    });
    if (current.length > 0 && !current.includes(false)) return current;
    // If a source still works, the legs that lack the region have failed.
    return (await labelled.findSources().catch(() => [])).length > 0 ? current : null;
  }

  async #readLetters(): Promise<readonly SeenLeg[]> {
    const { uuid, probe } = this.#table;
    return probe ? findLegHealth(probe.ask, uuid) : [];
  }

  #surveyBare(): Promise<readonly SurveyedLeg[] | null> {
    const { uuid, legs, disk } = this.#table;
    const survey = async () => (await legs?.survey?.(uuid)) ?? null;
    return disk.hasLostState || legs?.mayWrite === undefined ? survey() : writableLegs(survey, legs.mayWrite);
  }

  /** Rule: an outdated log is never trusted. */
  async #bareRecord(): Promise<RecordedLegs | null> {
    const { memory, disk } = this.#table;
    const saved = memory?.saved ?? null;
    if (saved !== null && saved.stamp === undefined) return saved;
    // A restored log finds its state file only by its uuid, so any other file might outdate the image.
    if (this.#lacksImage && (saved !== null || memory?.hasStale !== true)) await this.#readStored();
    const record = this.#stored?.record ?? readImageRecord(disk.image);
    return saved === null || saved.stamp === record?.stamp ? record : null;
  }

  /** One good read is enough, because a refused log writes nothing. */
  async #readStored(): Promise<StoredImage | null> {
    const { store, disk } = this.#table;
    if (this.#stored !== null || store == null) return this.#stored;
    const image = alignedBuffer(disk.image.byteLength);
    const record = await readStoredRecord(store, image);
    if (record !== null) this.#stored = { image, record };
    return this.#stored;
  }
}

/** The legs of the table, and behind them the sources that it lacks. */
async function surveyWithSources(
  labelled: LabelledLegs,
  sources: readonly RecordedLeg[],
): Promise<SurveyedLeg[]> {
  const legs = (await labelled.survey()) ?? [];
  for (const source of sources) {
    if (legs.some(({ identity }) => identity === source.identity)) continue;
    const deviceNumber = await labelled.find(source);
    if (deviceNumber !== null) legs.push({ ...source, deviceNumber });
  }
  return legs;
}
