import { RegionBitmap } from '@dmlog/bitmap';
import { adoptBits, BITMAP_OFFSET, type ImageSubject, imageBytes } from '@dmlog/log';
import { type Entry, EntryType, runEntries } from '../agreed/entries.js';
import type { ClusterEffects } from '../cluster-effects.js';
import type { Member } from '../membership/member.js';
import type { ImageKeeper } from './image-keeper.js';
import { MirrorRecord } from './mirror-record.js';
import { UnwrittenClears } from './unwritten-clears.js';
import { type ImageWriterInit, type PlainImageInit, parametersOf } from './writer-init.js';

/** After a failed read or write, the next attempt comes this much later. */
const RETRY_MS = 1000;

/**
 * The previous writer may have died during a write, which its kernel still finishes. So the image is read
 * again after this time, and then at doubling intervals up to {@link LATE_WRITE_MS_MAX}. A failing path is
 * given up after about 30 s, and the write then takes another path.
 */
export const LATE_WRITE_MS = 2000;
export const LATE_WRITE_MS_MAX = 64_000;

/** What follows from an image that was read. */
export interface ImageNews {
  readonly found?: RegionBitmap | null;
  readonly refusal?: string;
  readonly entries?: Entry[];
  readonly problem?: string;
}

/** Why the image is being read. */
type Reading = 'no' | 'founding' | 'taking over';

/**
 * The image as one member sees it (rule: one writer per image). A member reads it when it founds the log, or
 * becomes the writer after a dead one. The writer keeps it. All others remember which clears the writer may
 * not have written yet.
 */
export class ImageWriter {
  keeper: ImageKeeper | null = null;
  /** The image is of a kind that must not be overwritten, or its device cannot be used. */
  refused = false;
  deviceStatus: 'A' | 'D' = 'A';
  /** The image is about to be handed over: no write is begun. */
  paused = false;
  readonly #init: ImageWriterInit;
  #reading: Reading = 'no';
  readonly record: MirrorRecord;
  readonly #clears: UnwrittenClears;
  /** The image may have been written by another node since this read began: it is read again. */
  #readIsVoid = false;
  /** The log is to be founded on the image as soon as that can be read. */
  #isToFound = false;
  /**
   * The state knows everything that was on the image at the last read: what is dirty there now is no news.
   */
  #knowsAll = false;
  /** Memory that was read into; becomes the keeper's. */
  #image: Uint8Array | null = null;
  #adopting = 0;
  #retryAtMs = 0;
  /** When the image is looked at once more; 0: it is not. */
  #lookAtMs = 0;
  /** The time between the last look and the next one. */
  #lookAfterMs = 0;
  #nowMs = 0;
  #failed = 0;
  /** A write of any keeper. It goes on when the state is replaced. */
  #writeUnderWay = false;

  constructor(given: ImageWriterInit | PlainImageInit) {
    const init = 'parameters' in given ? given : { ...given, parameters: parametersOf(given) };
    this.#init = init;
    this.record = new MirrorRecord(init.parameters);
    this.#clears = new UnwrittenClears(init.parameters.regionCount, init.kept);
  }

  get imageBytes(): number {
    return imageBytes(this.#init.parameters.regionCount, this.#init.blockBytes);
  }

  get needsTick(): boolean {
    return this.#retryAtMs > 0 || this.#lookAtMs > 0 || (this.keeper !== null && !this.keeper.idle);
  }

  /** The image is in order, and this member does nothing to it. */
  get isQuiet(): boolean {
    return this.keeper !== null && !this.#writeUnderWay && this.#reading === 'no';
  }

  // What the state says

  /**
   * A node that was taken for dead is back. If it was the writer, it may have written the image meanwhile.
   */
  returned(): void {
    this.mistrust();
  }

  /** A node that is not the writer any more has just written the image. */
  wroteLate(): void {
    this.mistrust();
  }

  /** A lost node, which may have written the image, has stopped for certain: the next tick reads it. */
  lookAgain(): void {
    this.#lookAfterMs ||= LATE_WRITE_MS_MAX;
    this.#lookAtMs = 1;
  }

  dirtied(region: number): void {
    this.record.dirtied(region);
    this.keeper?.dirtied(region);
    this.#clears.dirtied(region);
  }

  /** See `UnwrittenClears.kept`. */
  kept(): void {
    this.#clears.kept();
  }

  cleaned(region: number): void {
    this.keeper?.cleaned(region);
    this.#clears.cleaned(region);
  }

  /** Regions that are clean by now, and that the image may call dirty. Null: none. */
  pendingClears(): RegionBitmap | null {
    return this.keeper?.idle === true ? null : this.#clears.all();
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
    this.#knowsAll ||= this.keeper !== null;
    this.keeper = null;
    this.#image = null;
    this.#readIsVoid = this.#reading !== 'no';
  }

  /** The group is gone; the state may be found again. */
  letGo(): void {
    this.#leave();
    this.record.forget();
  }

  #leave(): void {
    this.mistrust();
    this.#knowsAll = false;
    this.#isToFound = false;
    this.#adopting = 0;
    this.#clears.forgetPositions();
  }

  // Founding and taking over

  found(effects: ClusterEffects): void {
    this.#isToFound = true;
    this.#read('founding', effects);
  }

  /** The image that is being read founds the log. */
  get isFounding(): boolean {
    return this.#reading === 'founding';
  }

  /** After each change: begins what this member, as the writer or not, has to do now. */
  step(member: Member, effects: ClusterEffects): void {
    const { state } = member;
    if (this.#isToFound && member.phase === 'founding') return this.#read('founding', effects);
    if (state === null || member.phase !== 'active') return;
    this.#clears.advance(state.position, member.disk.clears);
    if (member.writer !== member.self.nodeId) {
      this.keeper = null;
      this.#image = null;
      this.#knowsAll = false;
      this.#lookAtMs = 0;
      this.record.leave();
      this.#deviceWorks();
      return;
    }
    if (this.refused) return;
    if (this.keeper === null) {
      if (this.#adopting > 0) return;
      if (this.#image === null) return this.#read('taking over', effects);
      this.#keep(member);
    }
    const { keeper } = this;
    keeper?.advance(state.position);
    if (keeper !== null) this.record.step(keeper, state.clean);
    this.#write(state.position, effects);
    this.#tell(member);
  }

  /**
   * The image was read, or could not be (`errno` > 0). Returns for a founder `found`, the regions to begin
   * with (null: none), or `refusal`, why it must not found the log. For a new writer it returns `entries` to
   * submit.
   * @param subject the mirror for which the log is founded. Null: unknown.
   */
  imageRead(
    image: Uint8Array,
    errno: number,
    member: Member,
    subject: ImageSubject | null = null,
  ): ImageNews {
    const [reading, isVoid] = [this.#reading, this.#readIsVoid];
    this.readInVain();
    if (isVoid) return {};
    if (reading === 'founding') return this.#founded(image, errno, subject);
    if (reading !== 'taking over' || member.state === null) return {};
    if (errno !== 0) {
      this.deviceStatus = 'D';
      this.#retryAtMs = this.#nowMs + RETRY_MS;
      this.#failed = member.state.position;
      this.#tell(member);
      return { problem: 'the log device cannot be read' };
    }
    this.#image = image;
    this.#deviceWorks();
    // A writer that hands over has told the group of every mark on the image.
    const knowsAll = member.state.handedOver || this.#knowsAll;
    this.#knowsAll = false;
    if (!knowsAll) this.#lookAfter(LATE_WRITE_MS);
    const found = knowsAll ? null : this.#unknownDirty(image, member.state.clean);
    if (found === null) return {};
    return { entries: runEntries(EntryType.FOUND_DIRTY, found) };
  }

  /**
   * The number of the last message with the entries of {@link imageRead}. The image is kept once that was
   * applied.
   */
  adoptAfter(number: number): void {
    this.#adopting = number;
  }

  applied(number: number): void {
    if (number === 0 || number !== this.#adopting) return;
    this.#adopting = 0;
  }

  /** A read has ended after the group was left: what it was for is void. */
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
    const { keeper } = this;
    if (member.state === null) return false;
    const { position } = member.state;
    if (keeper === null || !keeper.writing) {
      this.step(member, effects);
      return false;
    }
    keeper.written(errno === 0, position);
    this.deviceStatus = errno === 0 ? 'A' : 'D';
    this.#failed = errno === 0 ? 0 : position;
    this.#retryAtMs = errno === 0 ? 0 : this.#nowMs + RETRY_MS;
    this.step(member, effects);
    this.#tell(member);
    return true;
  }

  tick(nowMs: number, member: Member, effects: ClusterEffects): void {
    this.#nowMs = nowMs;
    if (this.#lookAtMs > 0 && nowMs >= this.#lookAtMs && this.#reading === 'no' && !this.#writeUnderWay) {
      this.#lookAfter(2 * this.#lookAfterMs);
      this.mistrust();
    }
    if (nowMs < this.#retryAtMs) return;
    this.#retryAtMs = 0;
    this.step(member, effects);
  }

  /**
   * As far as this member knows. An old failure, or one that is the next writer's business, is no reason to
   * refuse a mirror.
   */
  #deviceWorks(): void {
    if (this.refused) return;
    this.deviceStatus = 'A';
    this.#failed = 0;
  }

  #lookAfter(milliseconds: number): void {
    this.#lookAfterMs = milliseconds;
    this.#lookAtMs = milliseconds > LATE_WRITE_MS_MAX ? 0 : this.#nowMs + milliseconds;
  }

  /** Everything is on the image, up to now. */
  isComplete(member: Member): boolean {
    if (this.refused || member.writer !== member.self.nodeId) return true;
    return this.keeper?.idle === true && this.keeper.clears >= (member.state?.position ?? 0);
  }

  #founded(image: Uint8Array, errno: number, subject: ImageSubject | null): ImageNews {
    const { regionCount, syncMode } = this.#init.parameters;
    if (errno === 0 && subject?.doubt?.copies === false) {
      const refusal = `THE FIRST LEG MAY BE WITHOUT THE DATA: ${subject.doubt.reason}. Nothing is copied, as that would destroy what the other legs hold, and writes wait. Load a table that names a leg with the data first; or, if the first leg is right, one with the argument sync`;
      return { refusal };
    }
    if (errno !== 0) {
      // Nothing is in sync; every block has to be written.
      this.deviceStatus = 'D';
      image.fill(0);
      image.fill(0xff, BITMAP_OFFSET);
      this.#image = image;
      return { found: null, problem: 'the log device cannot be read: no region is taken to be in sync' };
    }
    const clean = new RegionBitmap(regionCount, { searchOnes: false });
    const refusal = adoptBits(image, regionCount, syncMode, clean);
    if (refusal !== null) {
      this.refused = true;
      this.deviceStatus = 'D';
      return { found: null, problem: refusal };
    }
    this.#image = image;
    const reason = this.record.judge(image, subject, clean);
    if (reason === null) return { found: clean };
    const problem = `THE LOG IS NOT OF THIS MIRROR AS IT IS NOW: ${reason}. Nothing that it says is believed: the first leg is copied to the others`;
    return { found: clean, problem };
  }

  #keep(member: Member): void {
    const { state } = member;
    if (state === null || this.#image === null) return;
    this.keeper = this.record.adopt(this.#image, this.#init.blockBytes, state.clean);
    this.#image = null;
  }

  #read(why: Reading, effects: ClusterEffects): void {
    if (this.#reading !== 'no' || this.#retryAtMs > 0 || this.#writeUnderWay) return;
    this.#reading = why;
    this.#isToFound = false;
    effects.readImage = true;
  }

  #write(position: number, effects: ClusterEffects): void {
    if (this.#retryAtMs > 0 || this.#writeUnderWay || this.paused) return;
    if (this.keeper?.begin(position, true) !== true) return;
    this.#writeUnderWay = true;
    effects.write = true;
  }

  #tell(member: Member): void {
    const marks = this.keeper?.marks ?? member.disk.marks;
    const clears = this.keeper?.clears ?? member.disk.clears;
    const known = member.disk;
    if (marks === known.marks && clears === known.clears && this.#failed === known.failed) return;
    member.wroteDisk({ marks, clears, failed: this.#failed });
  }

  /**
   * Regions that are dirty on the image and clean in the state, without a clear that explains it: marks of a
   * dead node that only the dead writer had received. Null: none.
   */
  #unknownDirty(image: Uint8Array, clean: RegionBitmap): RegionBitmap | null {
    const onImage = new RegionBitmap(this.#init.parameters.regionCount);
    onImage.load(image.subarray(BITMAP_OFFSET));
    const found = new RegionBitmap(this.#init.parameters.regionCount);
    found.copyFrom(clean);
    found.andNot(onImage);
    this.#clears.takeFrom(found);
    return found.count === 0 ? null : found;
  }
}
