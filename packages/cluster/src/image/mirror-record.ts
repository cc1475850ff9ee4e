import { RegionBitmap } from '@dmlog/bitmap';
import { type LogParameters, type RecordedLegs, readImageRecord } from '@dmlog/log';
import {
  BITMAP_OFFSET,
  changeLegs,
  describeImage,
  type ImageSubject,
  type ImageTrust,
  isCopying,
  keepTrustedRegions,
  wholeLegs,
} from '@dmlog/log/internal';
import { ImageBuffer } from './image-buffer.js';

/**
 * How the daemon wants a failing log device treated (docs/internals/failover.md). The default fails FLUSH.
 */
export class ImageOutage {
  /**
   * What becomes of requests that need the image while its device fails. `waive`: they are answered without
   * it.
   */
  policy: 'fail' | 'wait' | 'waive' = 'fail';
  /**
   * Some node may have answered requests without the image. No region that is read from it counts as clean
   * then.
   */
  isOutdated = false;
}

const lacksLeg = (legs: RecordedLegs | null): boolean => legs !== null && legs.inTable < legs.devices.length;

/** Nothing is known of the legs but that the first is the source. */
const unjudged = (of: ImageSubject, { count, regionCount }: RegionBitmap) => ({
  of,
  belief: { isOld: count > 0, isBelieved: false, isWhole: count === regionCount },
});

/**
 * The image's record of the mirror that it belongs to. The member that founds the log checks and writes the
 * record. Later writers keep it, and change its legs.
 *
 * While a leg is missing no region becomes clean on the image: its dirty regions are what the leg lacks.
 */
export class MirrorRecord {
  /** The daemon takes missing legs back. Otherwise a founder forgets them. */
  keepsMissing = false;
  #parameters: LogParameters;
  readonly #outage: ImageOutage;
  /**
   * The mirror for which this member founded the log, until the image names it. Null: the record stays as it
   * is.
   */
  #subject: { readonly of: ImageSubject | null; readonly belief: ImageTrust } | null = null;
  #legs: RecordedLegs | null = null;
  #wanted: RecordedLegs | null = null;
  /** Some leg of the table lacks data, and none is missing. */
  #isCopying = false;
  /** Regions that were clean ever since a leg went missing. Null: none is missing. */
  #untouched: RegionBitmap | null = null;

  constructor(parameters: LogParameters, outage: ImageOutage) {
    this.#outage = outage;
    this.#parameters = parameters;
  }

  /**
   * `clean` was read from the image. Removes the regions for which the image does not describe this mirror.
   * Returns why no region is left, or null. `parameters` are those with which the log is founded.
   */
  judge(
    image: Uint8Array,
    subject: ImageSubject | null,
    clean: RegionBitmap,
    parameters = this.#parameters,
  ): string | null {
    this.#parameters = parameters;
    const isDefault = parameters.syncMode === 'default';
    if (isDefault && this.#outage.isOutdated) clean.fill(false);
    const reason = isDefault ? keepTrustedRegions(image, this.#parameters, subject, clean) : null;
    if (subject?.unwritten !== undefined) clean.or(subject.unwritten);
    const belief = {
      isOld: isDefault && clean.count > 0,
      isBelieved: isDefault && (reason === null || subject?.doubt?.isOfStaleLegs === true),
      isWhole: clean.count === clean.regionCount,
    };
    this.#subject = { of: subject, belief };
    return reason;
  }

  /** The record comes from this member's table, as it has founded the log. No other member has it. */
  get isOfFounder(): boolean {
    return this.#subject !== null;
  }

  /** This member does not found the log any more. */
  forget(): void {
    this.#subject = null;
  }

  /** The legs in the writer's image. They are on the device if `ImageBuffer.hasRecord`. */
  get legs(): RecordedLegs | null {
    return this.#legs;
  }

  /** {@link change} was called, and the image does not have the change yet. */
  get isToChange(): boolean {
    return this.#wanted !== null;
  }

  /** Regions that no missing leg lacks. Null: no leg is missing. */
  get untouched(): RegionBitmap | null {
    return this.#untouched;
  }

  /** The next write has these legs. The change is dropped if the image has to be read again before that. */
  change(legs: RecordedLegs): void {
    this.#wanted = legs;
  }

  /**
   * This member is the writer from now on. Names the mirror in the image, if it founded the log.
   *
   * @param own the mirror of this member's table, if it read the image to take it over. A founder may have
   * died before it named the legs. Then this member names those of its own table, unless that lacks one.
   */
  adopt(image: Uint8Array, blockBytes: number, clean: RegionBitmap, own?: ImageSubject | null): ImageBuffer {
    // Legs may differ before their first copy. Only a doubt about the first leg counts.
    const isFit = own != null && own.doubt?.copies !== false && own.hasStandIn !== true;
    const namesOwn = isFit && readImageRecord(image) === null;
    const subject = this.#subject ?? (namesOwn ? unjudged(own, clean) : null);
    const isNew = subject === null ? this.#lengthen(image) : this.#describe(image, subject);
    // A renewal stands in for a record that could not be read. The next read may succeed.
    if (subject?.of?.renewal !== undefined) this.#subject = null;
    this.#wanted = null;
    this.#read(image);
    this.#untouched = lacksLeg(this.#legs) ? this.#cleanInAll(image, clean) : null;
    if (this.#outage.isOutdated) this.#untouched?.fill(false);
    return new ImageBuffer(image, blockBytes, this.#untouched ?? clean, isNew);
  }

  /** Another member is the writer, and may change the legs that this member founded the log with. */
  leave(): void {
    this.#subject = null;
    this.#untouched = null;
  }

  dirtied(region: number): void {
    this.#untouched?.clear(region);
  }

  #describe(image: Uint8Array, { of, belief }: { of: ImageSubject | null; belief: ImageTrust }): boolean {
    const isNew = describeImage(image, this.#parameters, of, belief);
    const record = readImageRecord(image);
    if (record === null || !lacksLeg(record) || this.keepsMissing) return isNew;
    // When the leg is back, it counts as new, and is copied whole.
    changeLegs(image, this.#parameters, { ...record, devices: record.devices.slice(0, record.inTable) });
    return true;
  }

  /** The founder of a longer log may have died before it recorded that. A start takes the recorded length. */
  #lengthen(image: Uint8Array): boolean {
    const record = readImageRecord(image);
    const { targetSectors, regionSizeSectors } = this.#parameters;
    if (record?.regionSizeSectors !== regionSizeSectors || record.targetSectors >= targetSectors)
      return false;
    changeLegs(image, this.#parameters, record);
    return true;
  }

  /** Call it before `buffer` begins a write. */
  step(buffer: ImageBuffer, clean: RegionBitmap): void {
    if (buffer.writing) return;
    if (this.#wanted !== null) {
      this.#write(buffer, this.#wanted, true);
      if (!lacksLeg(this.#legs)) return;
      this.#untouched = this.#cleanInAll(buffer.image, clean);
      buffer.follow(this.#untouched);
    } else if (this.#untouched !== null && buffer.hasRecord && !lacksLeg(this.#legs)) {
      // Not earlier: a power cut would leave clean regions together with a record that still misses the leg.
      this.#untouched = null;
      buffer.follow(clean);
    } else if (buffer.idle) {
      this.#subject = null;
      if (this.#isCopying && clean.count === clean.regionCount)
        this.#write(buffer, wholeLegs(this.#legs as RecordedLegs), false);
    }
  }

  #write(buffer: ImageBuffer, legs: RecordedLegs, isUrgent: boolean): void {
    this.#subject = null;
    this.#wanted = null;
    changeLegs(buffer.image, this.#parameters, legs);
    this.#read(buffer.image);
    buffer.hasNewHeader(isUrgent);
  }

  #read(image: Uint8Array): void {
    this.#legs = readImageRecord(image);
    this.#isCopying = this.#legs !== null && !lacksLeg(this.#legs) && isCopying(this.#legs);
  }

  /** What this member knew before counts, too: a late write of another node may have cleaned the image. */
  #cleanInAll(image: Uint8Array, clean: RegionBitmap): RegionBitmap {
    const all = new RegionBitmap(clean.regionCount);
    all.load(image.subarray(BITMAP_OFFSET));
    all.and(clean);
    if (this.#untouched !== null) all.and(this.#untouched);
    return all;
  }
}
