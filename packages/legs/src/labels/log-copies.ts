import type { RegionBitmap } from '@dmlog/bitmap';
import { type ImageRecord, type RecordedLeg, readImageRecord, writeImageRecord } from '@dmlog/log';
import { BITMAP_OFFSET, isComplete } from '@dmlog/log/internal';
import type { ClusterClaim } from './cluster.js';
import { CopyContent, type IsMarked, type LogContent, type Piece, writePieces } from './copy-content.js';
import {
  absentOf,
  covers,
  doubtOf,
  type Epoch,
  nextEpoch,
  settle,
  sortLabels,
  whyNotBehind,
} from './epochs.js';
import { FirstWrites } from './first-writes.js';
import { writeLegLabel } from './growth.js';
import { type Label, LISTED_LEGS_MAX } from './label.js';
import { CopiesError, LabelledDisk, type RawDisk } from './labelled-disk.js';
import { isLayout } from './layout.js';
import { unwritableWitness, type WitnessAccess, Witnesses } from './witnesses.js';

/** The machine on which the copies are used. What it opens, {@link LogCopies} closes. */
export interface CopiesAccess extends WitnessAccess {
  /** The disks to begin with. */
  openLegs(): Promise<RawDisk[]>;
  /** The labels of the mirror on any disk, for a node that can read no leg of its table. Never rejects. */
  findLabels?(): Promise<readonly Label[]>;
  /** The disks of `openLegs` may all be outdated. Unless an epoch is known, a witness has to show that they are not. */
  mayBeOutdated?(): boolean;
  /** Random, and hexadecimal. */
  newTag(): string;
  /** Reads a copy. Default: as a leg has it. */
  contentOn?(disk: RawDisk, label: Label): Promise<LogContent>;
  /** The disks that are to have a copy. Default: the legs that the record has in the table. */
  wanted?(label: Label): readonly string[];
  /** The record wants this leg, and its copy is out. */
  onFailed?(leg: string, error: unknown): void;
}

/** Carries the newest epoch to the next process, or to other nodes. */
export interface EpochStore {
  /** The epoch that another process has reached. Legs that are behind it are not trusted. */
  readonly reached: Epoch | null;
  keep(epoch: Epoch): void;
}

export interface EpochChange {
  readonly owner?: Label['owner'];
  readonly claim?: ClusterClaim;
  readonly lengthSectors?: number;
  /** Legs leave even if the witness cannot be written. */
  readonly isForced?: boolean;
  /**
   * The mirror may have gone on without these copies. A leg whose copy is out takes data until its table ends, so
   * all regions become dirty first (rule: ever dirty means written).
   */
  readonly mayBeOutdated?: boolean;
}

export interface ReadLog {
  /** The newest. */
  readonly label: Label;
  /** Valid until the next call. */
  readonly image: Uint8Array;
  readonly record: ImageRecord;
  /** False: the next write has to make the copies equal, or to begin an epoch. */
  readonly isSteady: boolean;
  /** Each leg that could start the mirror was read, and has the length of this record. */
  readonly isLengthAgreed: boolean;
}

interface LoadOptions {
  /** Also opens the members that the table lacks. */
  readonly seeksMembers?: boolean;
  /** Of the session before, unless that has failed. */
  readonly earlier?: LogContent | undefined;
}

interface Session {
  /** The newest. */
  label: Label;
  content: LogContent;
  /** The legs whose labels could be read at first. */
  readonly present: readonly string[];
  /** As of the read: see {@link ReadLog}. */
  readonly isLengthAgreed: boolean;
  /** The disks that hold {@link content}, once they have the repairs. */
  copies: LabelledDisk[];
  repairs: readonly Piece[];
  /** The legs that the record has in the table. */
  wanted: readonly string[];
  /** Legs that are not tried again while the record wants them. */
  readonly failed: Map<string, unknown>;
  /** The labels of the members that were dropped since the last settled epoch. */
  dropped: Label[];
}

/**
 * The log of a labelled mirror: one image, with a copy on each leg that its record has in the table.
 *
 * A write ends when every member of a settled epoch has it. So each member alone has a log that can be
 * trusted (rule: dropping a copy starts an epoch). Calls run one at a time.
 */
export class LogCopies {
  epochStore: EpochStore | null = null;
  readonly #access: CopiesAccess;
  #session: Session | null = null;
  /** The newest label seen so far. It outlives a session: no later session may begin with an older label. */
  #known: Label | null;
  #hasBegunEpoch = false;
  /** Whether the witness device could be read at the last probe. Null: there was none. */
  #wasWitnessThere: boolean | null = null;
  #isWitnessToChange = false;
  #last: Promise<unknown> = Promise.resolve();
  readonly #firstWrites: FirstWrites;
  readonly #witnesses: Witnesses;

  /** `known`: a label that was seen before. Legs that are behind it are not trusted. */
  constructor(access: CopiesAccess, known: Label | null = null) {
    this.#access = access;
    this.#known = known;
    this.#firstWrites = new FirstWrites(access.allocate);
    this.#witnesses = new Witnesses(access);
  }

  /** As of the last read or write. Null: that has failed. */
  get written(): RegionBitmap | null {
    return this.#session?.content.written ?? null;
  }

  /** As of the last write: the legs that the record has in the table, and whose copies are out. */
  get failedLegs(): string[] {
    return [...(this.#session?.failed.keys() ?? [])];
  }

  /** The next write tries those legs again. */
  retryFailed(): void {
    this.#last = this.#last.then(() => this.#session?.failed.clear());
  }

  /** As of the last read or write: the legs that have a current copy. Null: no label was read yet. */
  get members(): string[] | null {
    return this.#known?.legs.flatMap(({ id, state }) => (state === 'member' ? id : [])) ?? null;
  }

  /** As of the last read or write: no leg is still leaving. Such a leg could start the mirror alone. */
  get isSettled(): boolean {
    return this.#known?.legs.every(({ state }) => state !== 'leaving') === true;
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
      const { label, content, repairs, isLengthAgreed } = session;
      this.#isWitnessToChange ||= await this.#hasFileAgain(label);
      const isSteady = repairs.length === 0 && !this.#needsEpoch(session);
      return { label, image: content.image, record: content.record, isSteady, isLengthAgreed };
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

  /**
   * The complete legs whose copies are current, also those that the table lacks. If there are none, the complete
   * members that have missed the newest epoch: the next write gives them their copy again. Writes nothing.
   */
  findSources(): Promise<RecordedLeg[]> {
    const found = this.#last.then(async () => {
      const session = await this.#load({ seeksMembers: true });
      await closeAll(session.copies);
      const sources = sourcesOf(session);
      return sources.length > 0 ? sources : completeMembersOf(session);
    });
    this.#last = found.catch(() => {});
    return found;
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
      await this.#repair(session);
      await this.#change(session, { lengthSectors: layout.lengthSectors });
      await this.#writeCopies(session, longer.recordLength(sectors));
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
    return this.#enqueue(false, async (session) => {
      // The table still writes such a leg, so it must not miss a first write.
      const joinsFirst = lacksTableLeg(session, image);
      if (joinsFirst) await this.#join(session);
      if (this.#isInUse && !isFact && outdatesLastSource(session, image)) throw noCopy(session);
      await this.#store(session, image, runs, count, isMarked);
      if (joinsFirst || this.#needsEpoch(session)) await this.#change(session, {});
    });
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
      this.#isWitnessToChange ||
      (session.label.isClustered && !this.#hasBegunEpoch) ||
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
    this.#isWitnessToChange = isUsed
      ? !isThere
      : isThere && (this.#isWitnessToChange || this.#wasWitnessThere !== true);
    this.#wasWitnessThere = isThere;
    return this.#isWitnessToChange;
  }

  /** Begins an epoch. Clones from before it are old copies afterwards. */
  beginEpoch(change: EpochChange): Promise<Label> {
    return this.#enqueue(false, async (session) => {
      await (change.mayBeOutdated === true ? this.#dirtyAll(session) : this.#repair(session));
      await this.#change(session, change);
      return session.label;
    });
  }

  /** Closes the disks, after the calls before it. Never rejects. */
  close(): Promise<void> {
    const closed = this.#last.then(() => this.#end());
    this.#last = closed;
    return closed;
  }

  #enqueue<Result>(rereads: boolean, work: (session: Session) => Promise<Result>): Promise<Result> {
    const result = this.#last.then(async () => {
      const earlier = this.#session?.content;
      if (rereads) await this.#end();
      this.#session ??= await this.#load({ earlier });
      return work(this.#session);
    });
    // After a failure nothing is known of the disks.
    this.#last = result.catch(() => this.#end());
    return result;
  }

  async #end(): Promise<void> {
    const copies = this.#session?.copies ?? [];
    this.#session = null;
    await closeAll(copies);
  }

  async #load({ seeksMembers = false, earlier }: LoadOptions): Promise<Session> {
    const disks = await this.#openLegs(seeksMembers);
    try {
      const { newest, usable } = sortLabels(disks);
      if (newest === null)
        throw new CopiesError(
          usable.every(({ label }) => label.epoch === 0)
            ? 'no leg has a label that can be read'
            : 'the legs have diverged',
        );
      const { label } = newest;
      const present = usable.map(idOf);
      await this.#requireCurrent(label, present);
      const current = usable.filter((disk) => disk.label.tags[0] === label.tags[0]);
      const reads = await Promise.allSettled(
        current.map(
          ({ disk }) =>
            this.#access.contentOn?.(disk, label) ?? CopyContent.on(disk, label, this.#access.allocate),
        ),
      );
      const [content, ...others] = reads.flatMap((read) => (read.status === 'fulfilled' ? read.value : []));
      if (content === undefined) throw (reads[0] as PromiseRejectedResult).reason;
      const copies = current.filter((_, i) => reads[i]?.status === 'fulfilled');
      await closeAll(disks.filter((disk) => !copies.includes(disk)));
      const isLengthAgreed =
        absentOf(label, copies.map(idOf)).length === 0 &&
        others.every(({ sectors }) => sectors === content.sectors);
      const repairs = content.merge(others, earlier);
      if (content instanceof CopyContent && hasEmptyLeg(label, content.record))
        repairs.push(...content.doubtWritten());
      this.#recordEpoch(label);
      const wanted = this.#access.wanted?.(label) ?? wantedOf(content.record);
      return {
        label,
        content,
        present,
        isLengthAgreed,
        copies,
        repairs,
        wanted,
        failed: new Map(),
        dropped: [],
      };
    } catch (error) {
      await closeAll(disks);
      throw error;
    }
  }

  /** Another node may have made a leg a member that this node's table lacks. */
  async #openLegs(seeksMembers: boolean): Promise<LabelledDisk[]> {
    const opened = await Promise.all(
      (await this.#access.openLegs()).map((disk) => LabelledDisk.of(disk, this.#access)),
    );
    const disks = opened.filter((disk) => disk !== null);
    const tried = disks.map(idOf);
    const strays = disks.length === 0 ? ((await this.#access.findLabels?.()) ?? []) : [];
    while (tried.length < LISTED_LEGS_MAX) {
      const label = sortLabels(disks).newest?.label;
      const lists = seeksMembers ? [label, this.#known] : label?.isClustered === true ? [label] : strays;
      const [id] = lists.flatMap((one) => (one == null ? [] : absentOf(one, tried)));
      if (id === undefined) break;
      tried.push(id);
      const found = await LabelledDisk.of(await this.#access.open(id), this.#access);
      if (found !== null) disks.push(found);
    }
    return disks;
  }

  #recordEpoch(label: Label): void {
    this.#known = label;
    this.epochStore?.keep(label);
  }

  async #requireCurrent(label: Label, present: readonly string[]): Promise<void> {
    const isBehind = [this.#known, this.epochStore?.reached].some(
      (one) => one != null && !covers(label, one),
    );
    const needsWitness = !isBehind && this.#isInUse && absentOf(label, present).length > 0;
    const doubt = needsWitness ? doubtOf(label, present, await this.witnessOf(label)) : null;
    if (isBehind || doubt === 'overtaken')
      throw new CopiesError('the legs that can be read have an outdated copy of the log');
    const isUnknown = (this.#known ?? this.epochStore?.reached ?? null) === null;
    if (doubt !== null && isUnknown && this.#access.mayBeOutdated?.() === true)
      throw new CopiesError(
        'the first leg cannot be read, and no witness shows that the others have all data',
      );
  }

  /** A command that starts a mirror has checked the witness itself, and may overrule it. */
  get #isInUse(): boolean {
    return this.#access.onFailed !== undefined;
  }

  /** The label that the witness of `label` has. Null: there is none, or it cannot be read. */
  witnessOf(label: Label): Promise<Label | null> {
    return this.#witnesses.labelOf(label);
  }

  /** Before any other write: a clear must not overtake the bit that says that its region was written. */
  async #repair(session: Session): Promise<void> {
    await this.#writeCopies(session, session.repairs);
    session.repairs = [];
  }

  async #store(
    session: Session,
    image: Uint8Array,
    runs: readonly number[],
    count: number,
    isMarked: IsMarked,
  ): Promise<void> {
    await this.#repair(session);
    await this.#writeCopies(session, session.content.takeDue(image, runs, count));
    const { pieces, fresh } = session.content.apply(image, runs, count, isMarked);
    if (runs[0] === 0) await this.#updateWanted(session);
    // First: a region that any copy calls written is never made equal again, whatever ends this write.
    if (fresh.length > 0 && session.copies.some(({ label }) => label.hasOldData))
      await this.#firstWrites.prepare(fresh, session.copies, sourcesOf(session), (copies, work) =>
        this.#onEach(
          session,
          copies.filter((copy) => session.copies.includes(copy)),
          work,
        ),
      );
    await this.#writeCopies(session, pieces);
  }

  async #writeCopies(session: Session, pieces: readonly Piece[]): Promise<void> {
    if (pieces.length > 0)
      await this.#onEach(session, session.copies, ({ disk }) => writePieces(disk, pieces));
  }

  #dirtyAll(session: Session): Promise<void> {
    const { image } = session.content;
    const dirty = new Uint8Array(image.byteLength);
    dirty.set(image.subarray(0, BITMAP_OFFSET));
    return this.#store(session, dirty, [0, dirty.byteLength], 1, () => false);
  }

  /** The record may have changed. A leg that it does not want is not written any more. */
  async #updateWanted(session: Session): Promise<void> {
    const wanted = this.#access.wanted?.(session.label) ?? wantedOf(session.content.record);
    session.wanted = wanted;
    for (const id of session.failed.keys()) if (!wanted.includes(id)) session.failed.delete(id);
    await this.#dropCopies(session, (copy) => !wanted.includes(idOf(copy)));
  }

  async #dropCopies(session: Session, isOut: (copy: LabelledDisk) => boolean): Promise<void> {
    const out = session.copies.filter(isOut);
    session.copies = session.copies.filter((copy) => !out.includes(copy));
    const members = absentOf(session.label, []);
    session.dropped.push(...out.map(({ label }) => label).filter(({ leg }) => members.includes(leg)));
    await closeAll(out);
  }

  /** Works on these copies in parallel. Returns false if one has failed: that copy is dropped. */
  async #onEach(
    session: Session,
    copies: readonly LabelledDisk[],
    work: (copy: LabelledDisk) => Promise<void>,
  ): Promise<boolean> {
    let hasFailed = false;
    const attempt = (copy: LabelledDisk): Promise<void> =>
      work(copy).catch((error: unknown) => {
        hasFailed = true;
        session.failed.set(idOf(copy), error);
      });
    await Promise.all(copies.map(attempt));
    if (hasFailed) await this.#dropCopies(session, (copy) => session.failed.has(idOf(copy)));
    return !hasFailed;
  }

  /** Makes the copies that work the members of a settled epoch. Each round that fails has one copy less. */
  async #change(session: Session, change: EpochChange): Promise<void> {
    await this.#updateWanted(session);
    if (session.copies.length === 0) session.failed.clear();
    await this.#join(session);
    const former = absentOf(session.label, []);
    const joiners = session.copies.filter((copy) => !former.includes(idOf(copy)));
    for (let isSettled = false; !isSettled; ) {
      // Joiners alone would go on without a member whose label does not list them, and may start by itself.
      if (session.copies.every((copy) => joiners.includes(copy))) throw noCopy(session);
      const areLegs = this.#access.wanted === undefined;
      if (areLegs && this.#isInUse && hasOnlyStale(session)) throw noCopy(session);
      isSettled = await this.#beginAndSettle(session, joiners, change);
    }
    this.#hasBegunEpoch = true;
    for (const [leg, error] of session.failed) this.#access.onFailed?.(leg, error);
  }

  /** Gives the whole log to the wanted legs that have no copy. */
  async #join(session: Session): Promise<void> {
    const { wanted, failed, label, content } = session;
    const joiners: LabelledDisk[] = [];
    for (const id of wanted) {
      if (failed.has(id) || session.copies.some((copy) => idOf(copy) === id)) continue;
      const found = await LabelledDisk.of(await this.#access.open(id), this.#access);
      const why = found?.label.leg === id ? whyNotBehind(label, found.label) : 'its label cannot be read';
      if (found !== null && why === null) joiners.push(found);
      else {
        failed.set(id, new CopiesError(why ?? ''));
        await found?.disk.close();
      }
    }
    session.copies = [...session.copies, ...joiners];
    await this.#onEach(session, joiners, ({ disk }) => writePieces(disk, content.pieces));
  }

  async #beginAndSettle(
    session: Session,
    joiners: readonly LabelledDisk[],
    change: EpochChange,
    mayKeep = true,
  ): Promise<boolean> {
    const { owner = session.label.owner, claim, isForced = false } = change;
    const { lengthSectors = session.label.lengthSectors } = change;
    const members = session.copies.map(idOf);
    const leaves = absentOf(session.label, members).length > 0;
    // The disks were moved, and this leg has failed before it could learn that.
    const unmoved = session.dropped.find(
      ({ witness }) => witness !== null && !this.#witnesses.candidates(session.label).includes(witness),
    );
    if (unmoved !== undefined && !isForced) throw unwritableWitness(unmoved);
    const begin = async (witness: string | null): Promise<boolean> => {
      // All labels of one epoch have the same length.
      const keeps = mayKeep && lengthSectors === session.label.lengthSectors;
      const label = {
        ...nextEpoch(session.label, members, witness, this.#access.newTag(), keeps),
        lengthSectors,
        owner,
        ...claim,
      };
      session.label = label;
      // A joiner must not know of an epoch that the others could go on without.
      for (const isJoiner of [false, true]) {
        const copies = session.copies.filter((copy) => joiners.includes(copy) === isJoiner);
        if (
          !(await this.#onEach(session, copies, (copy) => writeLegLabel(copy, label, this.#access.allocate)))
        )
          return false;
      }
      return true;
    };
    // A leg that leaves trusts the last witness that its own label names. After an unsettled change that may
    // be any witness.
    const { witness: known, witnessSince, settled, epoch } = session.label;
    const witnesses = leaves ? [known] : this.#witnesses.candidates(session.label);
    const earlier = leaves && witnessSince > settled ? this.#witnesses.candidates(session.label) : [];
    for (const witness of [...witnesses, null]) {
      // An epoch that is broken off would make every later one wait for this witness.
      const hasFailedBefore = witness !== null && known === null && witnessSince > 1;
      if (hasFailedBefore && !(await this.#witnesses.canOpen(session.label, witness))) continue;
      if (!(await begin(witness))) return false;
      if (witness === null || (await this.#witnesses.write(witness, session.label))) break;
      if (leaves && !isForced) throw unwritableWitness(session.label);
    }
    for (const witness of earlier)
      if (!(await this.#witnesses.write(witness, session.label)) && !isForced)
        throw unwritableWitness({ ...session.label, witness });
    if (session.label.epoch === epoch) return this.#beginAndSettle(session, joiners, change, false);
    const label = settle(session.label);
    session.label = label;
    // A write that fails may have reached its disk, which would then start without the legs that have left.
    this.#recordEpoch(label);
    if (!(await this.#onEach(session, session.copies, (copy) => copy.write(label)))) return false;
    session.dropped = [];
    // The witness stays while a leg leaves, so the next write changes it.
    this.#isWitnessToChange &&= leaves;
    return true;
  }

  /** The mirror has given up the file of this machine, which may work again. */
  async #hasFileAgain(label: Label): Promise<boolean> {
    const lacksFile = label.witness === null && !label.isClustered && this.#access.wanted === undefined;
    return lacksFile && this.#isInUse && this.#witnesses.canOpen(label, this.#access.machine);
  }
}

const idOf = ({ label }: LabelledDisk): string => label.leg;

const wantedOf = ({ legs, inTable }: ImageRecord): string[] =>
  legs.slice(0, inTable).filter((id) => id !== null);

const closeAll = (copies: readonly LabelledDisk[]): Promise<unknown> =>
  Promise.all(copies.map(({ disk }) => disk.close()));

/** The copies are the members of a settled epoch, and no wanted leg is left to try. */
function hasItsMembers({ label, copies, wanted, failed }: Session): boolean {
  const ids = copies.map(idOf);
  return (
    copies.length > 0 &&
    copies.every((copy) => copy.label.settled === label.epoch) &&
    absentOf(label, ids).length === 0 &&
    wanted.every((id) => ids.includes(id) || failed.has(id))
  );
}

/** Whether a wanted leg that `image` keeps in the table has no copy, and was not tried yet. */
function lacksTableLeg({ copies, wanted, failed }: Session, image: Uint8Array): boolean {
  if (copies.length + failed.size >= wanted.length) return false;
  const untried = wanted.filter((id) => !failed.has(id) && !copies.some((copy) => idOf(copy) === id));
  const record = readImageRecord(image);
  return record !== null && wantedOf(record).some((id) => untried.includes(id));
}

/**
 * Whether the write that adds a leg was interrupted, so that its record may be paired with the earlier clean
 * bits. A cluster dirties the regions in an earlier write.
 */
const hasEmptyLeg = ({ legs, isClustered }: Label, { devices }: ImageRecord): boolean =>
  !isClustered && devices.some((leg) => !isComplete(leg) && !legs.some(({ id }) => id === leg.identity));

const sourcesOf = ({ content, copies }: Session): RecordedLeg[] =>
  content.record.devices.filter(
    (leg) => isComplete(leg) && copies.some((copy) => idOf(copy) === leg.identity),
  );

function completeMembersOf({ content, label, present }: Session): RecordedLeg[] {
  const members = label.legs.filter(({ id, state }) => state === 'member' && present.includes(id));
  return content.record.devices.filter(
    (leg) => isComplete(leg) && members.some(({ id }) => id === leg.identity),
  );
}

/** Copies on stale legs have no data to go on with, and an epoch of theirs would make the labels diverge. */
const hasOnlyStale = (session: Session): boolean =>
  session.content.record.devices.some(isComplete) && sourcesOf(session).length === 0;

/** A record that was planned before a copy failed may call only that leg complete. No leg could start then. */
function outdatesLastSource(session: Session, image: Uint8Array): boolean {
  if (session.failed.size === 0 || session.label.isClustered) return false;
  const complete = readImageRecord(image)?.devices.filter(isComplete) ?? [];
  const hasCopy = ({ identity }: RecordedLeg): boolean =>
    session.copies.some((copy) => idOf(copy) === identity);
  return sourcesOf(session).length > 0 && complete.length > 0 && !complete.some(hasCopy);
}

function noCopy({ failed }: Session): CopiesError {
  const [cause] = failed.values();
  return new CopiesError(`no leg takes a copy of the log: ${(cause as Error | undefined)?.message}`, {
    cause,
  });
}
