import { serialQueue } from '@dmlog/base';
import type { RegionBitmap } from '@dmlog/bitmap';
import { type ImageRecord, type RecordedLeg, writeImageRecord } from '@dmlog/log';
import { BITMAP_OFFSET, isComplete } from '@dmlog/log/internal';
import { type CopiesAccess, isInUse } from './copies-access.js';
import { CopyContent, type IsMarked, type LogContent } from './copy-content.js';
import {
  closeAll,
  completeMembersOf,
  hasItsMembers,
  hasOnlyWanted,
  idOf,
  join,
  lacksCopy,
  lacksTableLeg,
  noCopy,
  onEach,
  outdatesLastSource,
  repair,
  type Session,
  sourcesOf,
  updateWanted,
  writeCopies,
} from './copy-session.js';
import { type EpochChange, EpochChanger } from './epoch-changer.js';
import { doubtOf } from './epochs.js';
import { FirstWrites } from './first-writes.js';
import { KnownEpoch } from './known-epoch.js';
import type { Label } from './label.js';
import { CopiesError } from './labelled-disk.js';
import { COPY_BLOCK_BYTES, isLayout } from './layout.js';
import { type LoadOptions, loadSession } from './load-session.js';
import { recordWrittenOn, requireWrittenOn } from './outdated-copy.js';
import { Witnesses } from './witnesses.js';

export interface ReadLog {
  /** The newest. */
  readonly label: Label;
  /** Valid until the next call. */
  readonly image: Uint8Array;
  readonly record: ImageRecord;
  /** The legs whose labels could be read. */
  readonly present: readonly string[];
  /** False: the next write has to make the copies equal, or to begin an epoch. */
  readonly isSteady: boolean;
  /** Each leg that could start the mirror was read, and has the length of this record. */
  readonly isLengthAgreed: boolean;
}

export interface FoundLog extends Pick<LogContent, 'record' | 'written'> {
  /**
   * The complete legs whose copies are current. If there are none, the complete members that have missed the newest
   * epoch: the next write gives them their copy again.
   */
  readonly sources: RecordedLeg[];
}

/**
 * The log of a labelled mirror: one image, with a copy on each leg that its record has in the table.
 *
 * A write ends when every member of a settled epoch has it. So each member alone has a log that can be
 * trusted (rule: dropping a copy starts an epoch). Calls run one at a time.
 */
export class LogCopies {
  readonly known: KnownEpoch;
  readonly #access: CopiesAccess;
  #session: Session | null = null;
  #endedContent: LogContent | null = null;
  /** The content of the session that a read has just ended, while that read is under way. */
  #rereadContent: LogContent | undefined;
  /** Whether the witness device could be read at the last probe. Null: there was none. */
  #wasWitnessThere: boolean | null = null;
  readonly #queue = serialQueue();
  readonly #firstWrites: FirstWrites;
  readonly #witnesses: Witnesses;
  readonly #changer: EpochChanger;

  /** `known`: a label that was seen before. Legs that are behind it are not trusted. */
  constructor(access: CopiesAccess, known: Label | null = null) {
    this.#access = access;
    this.#firstWrites = new FirstWrites(access);
    this.#witnesses = new Witnesses(access);
    this.known = new KnownEpoch(access, this.#witnesses, known);
    this.#changer = new EpochChanger(access, this.#witnesses, this.known);
  }

  /** As of the last read or write. Null: that has failed. */
  get written(): RegionBitmap | null {
    return (this.#session?.content ?? this.#rereadContent)?.written ?? null;
  }

  /** Like {@link written}, but it outlives a failure. */
  get lastWritten(): RegionBitmap | null {
    return this.written ?? this.#endedContent?.written ?? null;
  }

  /** As of the last write: the legs that the record has in the table, and whose copies are out. */
  get failedLegs(): string[] {
    return [...(this.#session?.failed.keys() ?? [])];
  }

  /**
   * As of the last write: a leg of the table may not know of a region that its other copies call written. No FLUSH
   * may succeed then (rule: no first write beside a failed copy).
   */
  get isAheadOfLeg(): boolean {
    const session = this.#session;
    return session?.hasNewRegions === true && this.#lacksCopy(session);
  }

  #lacksCopy(session: Session): boolean {
    return lacksCopy(session) || this.#access.hasUnnamedLeg?.() === true;
  }

  /** The next write tries those legs again. */
  retryFailed(): void {
    void this.#queue(async () => this.#session?.failed.clear());
  }

  /** As of the last read or write: the legs that have a current copy. Null: no label was read yet. */
  get members(): string[] | null {
    return this.known.label?.legs.flatMap(({ id, state }) => (state === 'member' ? id : [])) ?? null;
  }

  /** As of the last read or write: no leg is still leaving. Such a leg could start the mirror alone. */
  get isSettled(): boolean {
    return this.known.label?.legs.every(({ state }) => state !== 'leaving') === true;
  }

  /** As of the last read or write: the first of these legs has no current copy, and a complete one has. */
  hasBetterFirst([first, ...others]: readonly (string | null)[]): boolean {
    const session = this.#session;
    if (session === null || session.copies.some((copy) => idOf(copy) === first)) return false;
    return sourcesOf(session).some(({ identity }) => others.includes(identity));
  }

  /** Reads the disks anew, and writes nothing. */
  read(): Promise<ReadLog> {
    return this.#enqueue(true, async (session) => {
      const { label, content, present, repairs, isLengthAgreed } = session;
      this.#changer.isWitnessToChange ||= await this.#hasFileAgain(label);
      const isSteady = repairs.length === 0 && !this.#needsEpoch(session);
      return { label, image: content.image, record: content.record, present, isSteady, isLengthAgreed };
    });
  }

  /** As of the last read or write. Reads the disks only if that has failed. */
  readRecord(): Promise<ImageRecord> {
    return this.#enqueue(false, async ({ content }) => content.record);
  }

  /** False: a member is absent, and no witness shows that the mirror has not gone on with it. */
  isProven(): Promise<boolean> {
    return this.#enqueue(
      false,
      async ({ label, present }) => doubtOf(label, present, await this.witnessOf(label)) === null,
    );
  }

  /** Reads the log anew, also from the members that the table lacks. Writes nothing. */
  findLog(): Promise<FoundLog> {
    return this.#queue(async () => {
      const session = await this.#load({ seeksMembers: true });
      await closeAll(session.copies);
      const sources = sourcesOf(session);
      const { record, written } = session.content;
      return { record, written, sources: sources.length > 0 ? sources : completeMembersOf(session) };
    });
  }

  /** Writes `count` pairs of offset and length of the image, in whole blocks. */
  write(
    image: Uint8Array,
    runs: readonly number[],
    count: number,
    isMarked: IsMarked = () => true,
  ): Promise<void> {
    return this.#write(image, runs, count, isMarked, false);
  }

  /**
   * Call it before bytes `from..to-1` of a local mirror are copied to a leg (rule: a leg knows where it has data).
   * Rejects if the leg must not get them.
   */
  async recordWrittenOn(id: string, from: number, to: number): Promise<void> {
    if (this.members?.includes(id) !== true)
      await this.#queue(() => recordWrittenOn(this.#access, { id, from, to }));
  }

  /** In its place in a cluster, where another node may be writing that leg's copy. */
  requireWrittenOn(id: string, from: number, to: number): Promise<void> {
    return requireWrittenOn(this.#access, { id, from, to });
  }

  /** As of the last read or write: the recorded length in sectors. Null: that has failed. */
  get sectors(): number | null {
    return this.#session?.content.sectors ?? null;
  }

  /**
   * Gives the log on legs the length of the table that is about to write it: first its bits, then the labels, and
   * last its record. Rejects if the recorded length is greater.
   */
  growTo(sectors: number): Promise<void> {
    return this.#enqueue(false, async (session) => {
      const { content, label } = session;
      if (!(content instanceof CopyContent) || sectors === content.sectors) return;
      const layout = { ...label, lengthSectors: Math.max(sectors, label.lengthSectors) };
      if (sectors < content.sectors || !isLayout(layout))
        throw new CopiesError(`a log of ${content.sectors} sectors cannot serve a table of ${sectors}`);
      const longer = content.lengthened(layout, sectors, this.#access.allocate);
      session.content = longer;
      session.repairs = longer.pieces;
      await repair(session);
      await this.#changer.run(session, { lengthSectors: layout.lengthSectors });
      await writeCopies(session, longer.recordLength(sectors));
    });
  }

  /** `isFact`: the kernel acts as the record says, even if the write fails. */
  #write(
    image: Uint8Array,
    runs: readonly number[],
    count: number,
    isMarked: IsMarked,
    isFact: boolean,
  ): Promise<void> {
    const write = async (session: Session): Promise<void> => {
      // The table still writes such a leg, so it must not miss a first write.
      const joinsFirst = lacksTableLeg(session, image);
      if (joinsFirst) await join(session, this.#access);
      if (isInUse(this.#access) && !isFact && outdatesLastSource(session, image)) throw noCopy(session);
      await this.#store(session, image, runs, count, isMarked);
      if (joinsFirst || this.#needsEpoch(session)) await this.#changer.run(session, {});
    };
    // A write beside a failed leg calls back, which must not happen within the caller's step.
    return this.#enqueue(false, write, this.#session?.failed.size === 0);
  }

  /**
   * In the place of a write by a log that could not read its image. Such a log has no record, so the kernel may
   * write the leg `first` alone, whatever a FLUSH says. The other legs become stale, and no region clean.
   *
   * @param own that log's image. All its regions are dirty, unless it has an earlier daemon's state.
   * @param now seconds since 1970.
   */
  async writeWithoutRecord(own: Uint8Array, first: string, now: number): Promise<void> {
    const { label, content } = await this.#enqueue(false, async (session) => session);
    const { image, record } = content;
    if (label.isClustered) throw new CopiesError('the log began while its copies could not be read');
    const next = this.#access.allocate(image.byteLength);
    next.set(image);
    for (let at = BITMAP_OFFSET; at < next.length; at++) (next[at] as number) &= own[at] ?? 0;
    const devices = record.devices.map((leg) =>
      leg.identity === first ? leg : { ...leg, staleSince: leg.staleSince ?? now },
    );
    if (record.devices.some(isComplete) && !devices.some(isComplete))
      throw new CopiesError('the first leg of the table is stale');
    writeImageRecord(next, { ...record, devices });
    if (next.some((byte, i) => byte !== image[i]))
      await this.#write(next, [0, next.byteLength], 1, () => false, true);
  }

  /** No command starts a clustered mirror for all nodes, so its writer begins the epoch of a start. */
  #needsEpoch(session: Session): boolean {
    return (
      this.#changer.isWitnessToChange ||
      (session.label.isClustered && !this.#changer.hasRun) ||
      !hasItsMembers(session)
    );
  }

  /**
   * Reads the witness device, and holds up no other call. True: it has gone or come back, and the next write
   * changes the witness. A dead witness can only be given up while no leg is leaving. Never rejects.
   *
   * @param withDeadline ends the wait for a device that hangs, with undefined.
   */
  async checkWitness(
    withDeadline: (read: Promise<Label | null>) => Promise<Label | null | undefined> = (read) => read,
  ): Promise<boolean> {
    const label = this.#session?.label;
    if (label === undefined || label.witnessDevice === null) return false;
    const isThere = (await withDeadline(this.witnessOf({ ...label, witness: label.witnessDevice }))) != null;
    const isUsed = (this.#session?.label ?? label).witness === label.witnessDevice;
    // A witness that can be read but not written is tried once.
    this.#changer.isWitnessToChange = isUsed
      ? !isThere
      : isThere && (this.#changer.isWitnessToChange || this.#wasWitnessThere !== true);
    this.#wasWitnessThere = isThere;
    return this.#changer.isWitnessToChange;
  }

  /** Begins an epoch. Clones from before it are old copies afterwards. */
  beginEpoch(change: EpochChange): Promise<Label> {
    return this.#enqueue(false, async (session) => {
      await (change.mayBeOutdated === true ? this.#doubtData(session) : repair(session));
      if (change.record != null) await this.#storeRecord(session, change.record);
      await this.#changer.run(session, change);
      return session.label;
    });
  }

  /** Closes the disks, after the calls before it. Never rejects. */
  close(): Promise<void> {
    return this.#queue(() => this.#end());
  }

  #enqueue<Result>(
    rereads: boolean,
    work: (session: Session) => Promise<Result>,
    isUrgent = false,
  ): Promise<Result> {
    return this.#queue(async () => {
      const earlier = this.#session?.content;
      this.#rereadContent = earlier;
      try {
        if (rereads) await this.#end();
        this.#session ??= await this.#load({ earlier });
      } finally {
        this.#rereadContent = undefined;
      }
      this.#endedContent = null;
      try {
        return await work(this.#session);
      } catch (error) {
        // After a failure nothing is known of the disks.
        await this.#end();
        throw error;
      }
    }, isUrgent);
  }

  async #end(): Promise<void> {
    const copies = this.#session?.copies ?? [];
    this.#endedContent = this.#session?.content ?? this.#endedContent;
    this.#session = null;
    await closeAll(copies);
  }

  async #load(options: Pick<LoadOptions, 'seeksMembers' | 'earlier'>): Promise<Session> {
    const session = await loadSession(this.#access, {
      ...options,
      known: this.known.label,
      requireCurrent: (label, present) => this.known.requireCurrent(label, present),
    });
    this.known.keep(session.label);
    return session;
  }

  /** The label that the witness of `label` has. Null: there is none, or it cannot be read. */
  witnessOf(label: Label): Promise<Label | null> {
    return this.#witnesses.labelOf(label);
  }

  /** A FLUSH waits for this, so a plain mark reaches the disks before the first `await`. */
  async #store(
    session: Session,
    image: Uint8Array,
    runs: readonly number[],
    count: number,
    isMarked: IsMarked,
  ): Promise<void> {
    if (session.repairs.length > 0) await repair(session);
    session.hasNewRegions &&= this.#lacksCopy(session);
    const due = session.content.takeDue(image, runs, count);
    if (due.length > 0) await writeCopies(session, due);
    const { pieces, fresh, hasNewRegions } = session.content.apply(image, runs, count, isMarked);
    session.hasNewRegions ||= hasNewRegions;
    if (runs[0] === 0 && !hasOnlyWanted(session, this.#access)) await updateWanted(session, this.#access);
    // First: a region that any copy calls written is never made equal again, whatever ends this write.
    const prepares = fresh.length > 0 && session.copies.some(this.#firstWrites.isUsed);
    if (prepares)
      await this.#firstWrites.prepare(fresh, session.copies, sourcesOf(session), (copies, work) =>
        onEach(
          session,
          copies.filter((copy) => session.copies.includes(copy)),
          work,
        ),
      );
    if (fresh.length > 0 && session.failed.size > 0) this.#access.onUnprepared?.(this.failedLegs, fresh);
    await writeCopies(session, pieces);
    // The next epoch would give all failed legs another try, and so forget that they were not made equal.
    if (prepares && session.copies.length === 0 && !session.label.isClustered) throw noCopy(session);
  }

  #storeRecord(session: Session, record: ImageRecord): Promise<void> {
    const head = Uint8Array.from(session.content.image.subarray(0, COPY_BLOCK_BYTES));
    writeImageRecord(head, record);
    return this.#store(session, head, [0, COPY_BLOCK_BYTES], 1, () => false);
  }

  /** Makes the written regions dirty, or all regions if an older daemon may have let first writes pass. */
  #doubtData(session: Session): Promise<void> {
    const { image, written } = session.content;
    const dirty = new Uint8Array(image.byteLength);
    dirty.set(image.subarray(0, BITMAP_OFFSET));
    if (written !== null && session.label.guardsFirstWrites === true)
      dirty.set(
        written.bytes.map((bits, i) => ~bits & (image[BITMAP_OFFSET + i] ?? 0)),
        BITMAP_OFFSET,
      );
    return this.#store(session, dirty, [0, dirty.byteLength], 1, () => false);
  }

  /** The mirror has given up the file of this machine, which may work again. */
  async #hasFileAgain(label: Label): Promise<boolean> {
    const lacksFile = label.witness === null && !label.isClustered && this.#access.wanted === undefined;
    return lacksFile && isInUse(this.#access) && this.#witnesses.canOpen(label, this.#access.machine);
  }
}
