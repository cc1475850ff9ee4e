import type { RegionBitmap } from '@dmlog/bitmap';
import {
  type Belief,
  believeOwn,
  changeLegs,
  describeImage,
  type ImageSubject,
  type LogParameters,
  type RecordedLeg,
  readImageRecord,
  wholeLegs,
} from '@dmlog/log';

const isStale = ({ staleSince }: RecordedLeg): boolean => staleSince !== null;

/**
 * What the image says of the mirror that it belongs to. The member that founds the log judges and writes the
 * record. Later writers keep it.
 */
export class MirrorRecord {
  readonly #parameters: LogParameters;
  /**
   * The mirror for which this member founded the log, until the image names it. Null: the record stays as it
   * is.
   */
  #subject: { readonly of: ImageSubject | null; readonly belief: Belief } | null = null;
  /** The image says of some leg that it lacks data. */
  #hasStaleLegs = false;

  constructor(parameters: LogParameters) {
    this.#parameters = parameters;
  }

  /**
   * `clean` was read from the image. Removes the regions for which the image does not describe this mirror.
   * Returns why no region is left, or null.
   */
  judge(image: Uint8Array, subject: ImageSubject | null, clean: RegionBitmap): string | null {
    const isDefault = this.#parameters.syncMode === 'default';
    const reason = isDefault ? believeOwn(image, this.#parameters, subject, clean) : null;
    const belief = {
      isOld: isDefault && clean.count > 0,
      isBelieved: isDefault && reason === null,
      isWhole: clean.count === clean.regionCount,
    };
    this.#subject = { of: subject, belief };
    return reason;
  }

  /** This member does not found the log any more. */
  forget(): void {
    this.#subject = null;
  }

  /**
   * This member is the writer from now on. Names the mirror in the image, if it founded the log; true if the
   * header has changed.
   */
  adopt(image: Uint8Array): boolean {
    const isNew = this.#subject !== null && this.#describe(image, this.#subject);
    this.#hasStaleLegs = readImageRecord(image)?.devices.some(isStale) === true;
    return isNew;
  }

  #describe(image: Uint8Array, { of, belief }: { of: ImageSubject | null; belief: Belief }): boolean {
    const isNew = describeImage(image, this.#parameters, of, belief);
    const record = readImageRecord(image);
    if (record === null || record.devices.length === record.inTable) return isNew;
    // In a cluster regions become clean although a leg is missing. So the record forgets the missing leg:
    // when it is back, it counts as new, and is copied whole.
    changeLegs(image, this.#parameters, { ...record, devices: record.devices.slice(0, record.inTable) });
    return true;
  }

  /**
   * The device has the whole image, with the record. Once all regions are clean, no leg lacks data: true if
   * the header has changed to say so.
   */
  written(image: Uint8Array, clean: RegionBitmap): boolean {
    this.#subject = null;
    if (!this.#hasStaleLegs || clean.count < clean.regionCount) return false;
    this.#hasStaleLegs = false;
    const record = readImageRecord(image);
    if (record === null) return false;
    changeLegs(image, this.#parameters, wholeLegs(record));
    return true;
  }
}
