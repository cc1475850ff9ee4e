import { RegionBitmap } from '@dmlog/bitmap';
import { imageBytes, type LogParameters, type SyncMode } from '@dmlog/log';
import {
  adoptBits,
  BITMAP_OFFSET,
  type ImageSubject,
  keepTrustedRegions,
  REGION_SIZE_SECTORS_MIN,
  withoutNosync,
} from '@dmlog/log/internal';
import type { Entry } from '../agreed/entries.js';
import type { ClusterEffects } from '../cluster-effects.js';
import type { Member } from '../membership/member.js';
import type { ImageBuffer } from './image-buffer.js';
import { ImageOutage, MirrorRecord } from './mirror-record.js';
import { UnknownMarks } from './unknown-marks.js';
import { type KeptClears, UnwrittenClears } from './unwritten-clears.js';
import { UpNodes } from './up-nodes.js';
import { WrittenRegions } from './written-regions.js';

export interface ImageWriterInit {
  readonly parameters: LogParameters;
  /** Unit of writes, in bytes. */
  readonly blockBytes: number;
  /** Memory that outlives the process for what the image may lack, with what an earlier one left. */
  readonly kept?: KeptClears | null;
}

/** Gives a region count in place of parameters. The image is trusted without a check of its mirror. */
export interface PlainImageInit extends Omit<ImageWriterInit, 'parameters'> {
  readonly regionCount: number;
  readonly syncMode: SyncMode;
}

export const parametersOf = ({ regionCount, syncMode }: PlainImageInit): LogParameters => ({
  typeName: 'clustered-disk',
  kind: 'disk',
  clustered: true,
  device: null,
  targetSectors: regionCount * REGION_SIZE_SECTORS_MIN,
  regionSizeSectors: REGION_SIZE_SECTORS_MIN,
  regionCount,
  syncMode,
  argumentText: '',
});

/** After a failed read or write, the next attempt comes this much later. */
const RETRY_MS = 1000;
/** In one member's turn. Without the image a labelled mirror would take all regions for written, for good. */
const COMPARE_RETRIES = 8;

/**
 * The previous writer may have died during a write, which its kernel still finishes. So the image is read
 * again after this time, and then at doubling intervals up to {@link LATE_WRITE_MS_MAX}. A failing path is
 * given up after about 30 s, and the write then takes another path.
 */
export const LATE_WRITE_MS = 2000;
export const LATE_WRITE_MS_MAX = 64_000;

/** The result of reading the image. See `ImageWriter.imageRead`. */
export interface ImageReadResult {
  readonly found?: RegionBitmap | null;
  readonly untouched?: RegionBitmap;
  /** In place of `untouched`: another member has to compare. */
  readonly isUncompared?: true;
  readonly refusal?: string;
  readonly entries?: Entry[];
  readonly problem?: string;
}

/** Why the image is being read. */
type Reading = 'no' | 'founding' | 'comparing' | 'taking over';

/**
 * The image as one member sees it (rule: one writer per image). A member reads it when it founds the log, or
 * becomes the writer after a dead one. The writer updates it. All others remember which clears the writer may
 * not have written yet.
 */
export class ImageWriter {
  buffer: ImageBuffer | null = null;
  /** The image is of a kind that must not be overwritten, or its device cannot be used. */
  refused = false;
  deviceStatus: 'A' | 'D' = 'A';
  /** The writer is about to transfer its role: no write is begun. */
  paused = false;
  /**
   * While this is set, each node's FLUSH fails, although its marks are stored (rule: no first write beside a failed
   * copy). Set it before {@link written} and {@link imageRead}.
   */
  isAheadOfLeg = false;
  readonly everDirty = new WrittenRegions();
  readonly upNodes = new UpNodes();
  readonly outage = new ImageOutage();
  /** The position up to which marks were reported as durable without being written. */
  #waived = 0;
  readonly #init: ImageWriterInit;
  #reading: Reading = 'no';
  readonly record: MirrorRecord;
  readonly #clears: UnwrittenClears;
  readonly unknownMarks: UnknownMarks;
  /** The image may have been written by another node since this read began: it is read again. */
  #readIsVoid = false;
  /** The member waits for this read, which begins as soon as it can. */
  #dueRead: 'founding' | 'comparing' | null = null;
  /** The founder's kernel has used the log before. */
  #isReconnect = false;
  /**
   * The state knows everything that was on the image at the last read: dirty regions there need no report.
   */
  #knowsAll = false;
  /** Memory that was read into; becomes the buffer's. */
  #image: Uint8Array | null = null;
  /** The mirror of this member's table, as it was when the image was read to be taken over. */
  #ownMirror: ImageSubject | null = null;
  #adopting = 0;
  #compareRetries = 0;
  #retryAtMs = 0;
  /** When the image is next read to check for late writes; 0: never. */
  #nextCheckMs = 0;
  /** The time between the last check and the next one. */
  #checkIntervalMs = 0;
  #nowMs = 0;
  #failed = 0;
  /** A write is under way, perhaps for an earlier {@link buffer}. It continues when the state is replaced. */
  #writeUnderWay = false;
  #isHeld = false;
  /** The image was held since its last read. In a `two_node` cluster the lost node may have had quorum, and set marks. */
  #wasHeld = false;

  constructor(given: ImageWriterInit | PlainImageInit) {
    const init = 'parameters' in given ? given : { ...given, parameters: parametersOf(given) };
    this.#init = init;
    this.record = new MirrorRecord(init.parameters, this.outage);
    this.#clears = new UnwrittenClears(init.parameters.regionCount, init.kept);
    this.unknownMarks = new UnknownMarks(this.#clears);
  }

  get imageBytes(): number {
    return imageBytes(this.#init.parameters.regionCount, this.#init.blockBytes);
  }

  get needsTick(): boolean {
    return this.#retryAtMs > 0 || this.#nextCheckMs > 0 || (this.buffer !== null && !this.buffer.idle);
  }

  /** This member has the image, and no read or write of it is under way. */
  get isQuiet(): boolean {
    return this.buffer !== null && !this.#writeUnderWay && this.#reading === 'no';
  }

  /** This member has founded the log, and has yet to write its record. The next writer would keep the older one. */
  get isFoundersRecordDue(): boolean {
    return this.record.isOfFounder && this.deviceStatus === 'A' && this.buffer?.hasRecord !== true;
  }

  /** The device has the record, and every mark that was reported as durable. */
  get isCurrent(): boolean {
    const { buffer, record } = this;
    return buffer?.hasRecord === true && !record.isToChange && buffer.marks >= Math.max(1, this.#waived);
  }

  /**
   * Requests are answered without the image. That waits until the state has what only the image could show.
   */
  get #waives(): boolean {
    if (this.deviceStatus !== 'D' || this.outage.policy !== 'waive') return false;
    return this.buffer !== null || (this.#knowsAll && this.#adopting === 0);
  }

  // Changes of the state

  /** A node that was presumed dead is back. If it was the writer, it may have written the image meanwhile. */
  returned(): void {
    this.mistrust();
  }

  /** A node that is not the writer any more has just written the image. */
  wroteLate(): void {
    this.mistrust();
  }

  /** A lost node, which may have written the image, has stopped for certain: the next tick reads it. */
  lookAgain(): void {
    this.#checkIntervalMs ||= LATE_WRITE_MS_MAX;
    this.#nextCheckMs = 1;
  }

  /**
   * While the image is held, a lost node may be writing it. This member then begins no write, and calls no further
   * mark durable. Afterwards it reads the image first (rule: one writer per image).
   */
  hold(isHeld: boolean): void {
    if (this.#isHeld && !isHeld) {
      // The group waits for such a read, and its result is about to be discarded.
      if (this.wantsSubject && !this.#readIsVoid) this.#dueRead = this.isFounding ? 'founding' : 'comparing';
      this.mistrust();
      this.#wasHeld = true;
    }
    this.#isHeld = isHeld;
  }

  dirtied(region: number): void {
    this.record.dirtied(region);
    this.buffer?.dirtied(region);
    this.#clears.dirtied(region);
  }

  /** See `UnwrittenClears.kept`. */
  kept(): void {
    this.#clears.kept();
  }

  cleaned(region: number): void {
    this.buffer?.cleaned(region);
    this.#clears.cleaned(region);
    this.everDirty.cleaned(region);
  }

  /** Regions that are clean by now, and that the image may call dirty. Null: none. */
  pendingClears(): RegionBitmap | null {
    return this.#storesClears && this.buffer?.idle === true ? null : this.#clears.all();
  }

  /** While a leg is missing no clear is stored, so the next writer has to know all of them. */
  get #storesClears(): boolean {
    return this.record.untouched === null;
  }

  /**
   * The state was replaced, and what was known of the image does not count any more, unless the state was
   * `founded` on it. `pendingClears` came with the new state.
   */
  forget(founded = false, pendingClears: RegionBitmap | null = null): void {
    const image = this.#image;
    this.#leave();
    if (founded) this.#image = image;
    else this.record.forget();
    this.#clears.replace(pendingClears);
  }

  /**
   * Another node may have written the image since it was read, from its own state. It is read again, and
   * written where it differs from this state.
   */
  mistrust(): void {
    this.#knowsAll ||= this.buffer !== null;
    this.buffer = null;
    this.#image = null;
    this.#readIsVoid = this.#reading !== 'no';
  }

  /** The group is gone. This node may rejoin with the same state. */
  letGo(): void {
    this.#leave();
    this.record.forget();
  }

  #leave(): void {
    this.mistrust();
    this.#knowsAll = false;
    this.#dueRead = null;
    this.#adopting = 0;
    this.#clears.forgetPositions();
  }

  // Founding and taking over

  /** A read from an earlier ring does not count: another node may have founded the log since, and written it. */
  found(effects: ClusterEffects, isReconnect = false): void {
    this.mistrust();
    this.#isReconnect = isReconnect;
    this.#dueRead = 'founding';
    this.#read('founding', effects);
  }

  /** Reads the image to learn what other nodes have written without this member. */
  compare(effects: ClusterEffects): void {
    this.mistrust();
    this.#compareRetries = COMPARE_RETRIES;
    this.#dueRead = 'comparing';
    this.#read('comparing', effects);
  }

  /** The image that is being read counts only if it describes this node's mirror. */
  get wantsSubject(): boolean {
    return this.#reading === 'founding' || this.#reading === 'comparing';
  }

  /** The image that is being read founds the log. */
  get isFounding(): boolean {
    return this.#reading === 'founding';
  }

  /** The writer is reading the image of the current state. */
  get isTakingOver(): boolean {
    return this.#reading === 'taking over' && !this.#readIsVoid;
  }

  /** After each change: begins what this member, as the writer or not, has to do now. */
  step(member: Member, effects: ClusterEffects): void {
    const { state } = member;
    if (
      this.#dueRead !== null &&
      member.phase === (this.#dueRead === 'founding' ? 'founding' : 'introducing')
    )
      return this.#read(this.#dueRead, effects);
    if (state === null || member.phase !== 'active') return;
    this.#clears.advance(state.position, member.disk.clears);
    this.unknownMarks.settle(member.disk.marks);
    if (member.writer !== member.self.nodeId) {
      this.buffer = null;
      this.#image = null;
      this.#knowsAll = false;
      this.#nextCheckMs = 0;
      this.isAheadOfLeg = false;
      this.record.leave();
      this.#deviceWorks();
      return;
    }
    if (this.refused) return;
    if (this.buffer === null) {
      if (this.#adopting > 0) return;
      if (this.#waives) this.#reportPositions(member);
      if (this.#image === null) return this.#read('taking over', effects);
      this.#adoptImage(member);
    }
    const { buffer } = this;
    if (buffer !== null) this.upNodes.step(buffer, state);
    buffer?.advance(state.position);
    if (buffer !== null) this.record.step(buffer, state.clean);
    this.#write(state.position, effects);
    this.#reportPositions(member);
  }

  /**
   * The image was read, or could not be (`errno` > 0). Returns for a founder `found`, the regions to begin
   * with (null: none), or `refusal`, why it must not found the log. After {@link compare} it returns
   * `untouched`. For a new writer it returns `entries` to submit.
   * @param subject the mirror for which the log is founded, or taken over. Null: unknown.
   */
  imageRead(
    image: Uint8Array,
    errno: number,
    member: Member,
    subject: ImageSubject | null = null,
  ): ImageReadResult {
    const [reading, isVoid] = [this.#reading, this.#readIsVoid];
    this.readInVain();
    if (isVoid) return {};
    if (reading === 'founding') return this.#founded(image, errno, subject);
    if (reading === 'comparing') return this.#compared(errno === 0 ? image : null, subject);
    if (reading !== 'taking over' || member.state === null) return {};
    // A writer that transfers its role has reported to the group every mark on the image.
    const knowsAll = member.state.wasWriterTransferred || this.#knowsAll;
    const { isOutdated } = this.outage;
    const knowsMarks = knowsAll && (isOutdated || !this.#wasHeld);
    const isNeedless = knowsMarks || (errno !== 0 && !isOutdated);
    const entries = isNeedless ? [] : this.unknownMarks.entries(isOutdated ? null : image, member.state);
    const result = entries.length === 0 ? {} : { entries };
    if (errno !== 0) {
      this.deviceStatus = 'D';
      this.#retryAtMs = this.#nowMs + RETRY_MS;
      this.#failed = member.state.position;
      this.#reportPositions(member);
      this.#knowsAll ||= isOutdated;
      return { ...result, problem: 'the log device cannot be read' };
    }
    this.#image = image;
    this.#ownMirror = subject;
    this.#wasHeld = false;
    this.#deviceWorks();
    this.#knowsAll = false;
    if (!knowsAll || (isOutdated && this.#checkIntervalMs === 0)) this.#scheduleCheck(LATE_WRITE_MS);
    return result;
  }

  /**
   * The number of the last message with the entries of {@link imageRead}. This member starts to write the
   * image once that message was applied.
   */
  adoptAfter(number: number): void {
    this.#adopting = number;
  }

  applied(number: number): void {
    if (number === 0 || number !== this.#adopting) return;
    this.#adopting = 0;
  }

  /** A read has ended after the group was left: its result is discarded. */
  readInVain(): void {
    this.#reading = 'no';
    this.#readIsVoid = false;
  }

  /** A write has ended after the group was left. */
  writtenInVain(): void {
    this.#writeUnderWay = false;
  }

  /**
   * False if the write was begun for another state, or before another node became the writer: what it has
   * written may be wrong by now.
   */
  written(errno: number, member: Member, effects: ClusterEffects): boolean {
    this.#writeUnderWay = false;
    const { buffer } = this;
    if (member.state === null) return false;
    const { position } = member.state;
    if (buffer === null || !buffer.writing) {
      this.step(member, effects);
      return false;
    }
    buffer.written(errno === 0, position);
    this.deviceStatus = errno === 0 ? 'A' : 'D';
    this.#failed = errno === 0 ? 0 : position;
    this.#retryAtMs = errno === 0 ? 0 : this.#nowMs + RETRY_MS;
    this.step(member, effects);
    this.#reportPositions(member);
    return true;
  }

  tick(nowMs: number, member: Member, effects: ClusterEffects): void {
    this.#nowMs = nowMs;
    if (
      this.#nextCheckMs > 0 &&
      nowMs >= this.#nextCheckMs &&
      this.#reading === 'no' &&
      !this.#writeUnderWay
    ) {
      this.#scheduleCheck(2 * this.#checkIntervalMs);
      this.mistrust();
    }
    if (nowMs < this.#retryAtMs) return;
    this.#retryAtMs = 0;
    this.step(member, effects);
  }

  /**
   * Records that this member knows of no failure of the device. An old failure, or one that the next writer
   * has to handle, is no reason to refuse a mirror.
   */
  #deviceWorks(): void {
    if (this.refused) return;
    this.deviceStatus = 'A';
    this.#failed = 0;
  }

  #scheduleCheck(milliseconds: number): void {
    this.#checkIntervalMs = milliseconds;
    this.#nextCheckMs = milliseconds > LATE_WRITE_MS_MAX ? 0 : this.#nowMs + milliseconds;
  }

  /** Everything that this member can write is on the image, up to now. */
  isComplete(member: Member): boolean {
    if (this.refused || this.#waives || this.#isHeld || member.writer !== member.self.nodeId) return true;
    return this.buffer?.idle === true && this.buffer.clears >= (member.state?.position ?? 0);
  }

  #founded(image: Uint8Array, errno: number, subject: ImageSubject | null): ImageReadResult {
    const parameters = this.#isReconnect ? withoutNosync(this.#init.parameters) : this.#init.parameters;
    const result = evaluateForFounder({ image, errno, subject }, parameters, this.record);
    if (result.found === null) this.deviceStatus = 'D';
    if (result.found === null && errno === 0) this.refused = true;
    else if (result.refusal === undefined && subject?.keepsRecord !== true) this.#image = image;
    return result;
  }

  #compared(image: Uint8Array | null, subject: ImageSubject | null): ImageReadResult {
    if (image !== null || this.#init.parameters.labelled !== true)
      return { untouched: this.#cleanIn(image, subject) };
    if (this.#compareRetries-- === 0) return { isUncompared: true };
    this.#dueRead = 'comparing';
    this.#retryAtMs = this.#nowMs + RETRY_MS;
    return {};
  }

  /** The regions that a founder would trust, whatever the table says about `sync`. */
  #cleanIn(image: Uint8Array | null, subject: ImageSubject | null): RegionBitmap {
    const { parameters } = this.#init;
    const clean = new RegionBitmap(parameters.regionCount);
    if (image === null || this.outage.isOutdated) return clean;
    if (adoptBits(image, parameters.regionCount, 'default', clean) !== null) return clean;
    keepTrustedRegions(image, parameters, subject, clean);
    if (subject?.unwritten !== undefined) clean.or(subject.unwritten);
    return clean;
  }

  #adoptImage(member: Member): void {
    const { state } = member;
    if (state === null || this.#image === null) return;
    this.buffer = this.record.adopt(this.#image, this.#init.blockBytes, state.clean, this.#ownMirror);
    this.#ownMirror = null;
    this.#waived = 0;
    this.#image = null;
  }

  #read(why: Reading, effects: ClusterEffects): void {
    if (this.#reading !== 'no' || this.#retryAtMs > 0 || this.#writeUnderWay) return;
    this.#reading = why;
    this.#dueRead = null;
    effects.readImage = true;
  }

  #write(position: number, effects: ClusterEffects): void {
    if (this.#retryAtMs > 0 || this.#writeUnderWay || this.paused || this.#isHeld) return;
    if (this.buffer?.begin(position, true) !== true) return;
    this.#writeUnderWay = true;
    effects.write = true;
  }

  #reportPositions(member: Member): void {
    if (this.#isHeld) return;
    const waives = this.#waives;
    if (waives) this.#waived = member.state?.position ?? 0;
    const marks = waives ? this.#waived : (this.buffer?.marks ?? member.disk.marks);
    const unwritable = this.outage.policy === 'fail' ? this.#failed : 0;
    const failed = this.isAheadOfLeg ? (member.state?.position ?? 0) : unwritable;
    const clears = this.#storesClears && this.buffer !== null ? this.buffer.clears : member.disk.clears;
    const known = member.disk;
    if (marks === known.marks && clears === known.clears && failed === known.failed) return;
    member.wroteDisk({ marks, clears, failed });
  }

  /** @deprecated Use {@link buffer}. */
  get keeper(): ImageBuffer | null {
    return this.buffer;
  }

  set keeper(value: ImageBuffer | null) {
    this.buffer = value;
  }
}

/**
 * Evaluates the image for the member that founds the log. `found` is null if the read has failed, or the
 * image is of a foreign kind.
 */
function evaluateForFounder(
  { image, errno, subject }: { image: Uint8Array; errno: number; subject: ImageSubject | null },
  parameters: LogParameters,
  record: MirrorRecord,
): ImageReadResult {
  const { regionCount, syncMode, labelled } = parameters;
  if (subject?.refusal !== undefined) return { refusal: subject.refusal };
  if (subject?.doubt?.copies === false) {
    const refusal = `THE FIRST LEG MAY BE WITHOUT THE DATA: ${subject.doubt.reason}. Nothing is copied, as that would destroy what the other legs hold, and writes wait. Load a table that names a leg with the data first; or, if the first leg is right, one with the argument sync`;
    return { refusal };
  }
  // Without its record the group would not know which legs are stale or missing.
  if (errno !== 0 && labelled === true)
    return { refusal: 'no copy of the log can be read. Repair a leg that has all data' };
  if (errno !== 0) {
    // Nothing is in sync; every block has to be written.
    image.fill(0);
    image.fill(0xff, BITMAP_OFFSET);
    if (subject?.renewal !== undefined)
      record.judge(image, subject, new RegionBitmap(regionCount), parameters);
    return { found: null, problem: 'the log device cannot be read: no region is taken to be in sync' };
  }
  const clean = new RegionBitmap(regionCount, { searchOnes: false });
  const refusal = adoptBits(image, regionCount, syncMode, clean);
  if (refusal !== null) return { found: null, problem: refusal };
  const reason = record.judge(image, subject, clean, parameters);
  if (reason === null) return { found: clean };
  const problem = `THE LOG IS NOT OF THIS MIRROR AS IT IS NOW: ${reason}. Its content is not trusted: the first leg is copied to the others`;
  return { found: clean, problem };
}
