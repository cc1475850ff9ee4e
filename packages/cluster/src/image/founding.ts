import { RegionBitmap } from '@dmlog/bitmap';
import type { LogParameters } from '@dmlog/log';
import { adoptBits, BITMAP_OFFSET, type ImageSubject } from '@dmlog/log/internal';
import type { Entry } from '../agreed/entries.js';
import type { MirrorRecord } from './mirror-record.js';

/** What follows from an image that was read. */
export interface ImageNews {
  readonly found?: RegionBitmap | null;
  readonly refusal?: string;
  readonly entries?: Entry[];
  readonly problem?: string;
}

/** What a founder makes of its read. `found` is null if the read has failed, or the image is of a foreign kind. */
export function foundOn(
  { image, errno, subject }: { image: Uint8Array; errno: number; subject: ImageSubject | null },
  { regionCount, syncMode }: LogParameters,
  record: MirrorRecord,
): ImageNews {
  if (subject?.doubt?.copies === false) {
    const refusal = `THE FIRST LEG MAY BE WITHOUT THE DATA: ${subject.doubt.reason}. Nothing is copied, as that would destroy what the other legs hold, and writes wait. Load a table that names a leg with the data first; or, if the first leg is right, one with the argument sync`;
    return { refusal };
  }
  if (errno !== 0) {
    // Nothing is in sync; every block has to be written.
    image.fill(0);
    image.fill(0xff, BITMAP_OFFSET);
    return { found: null, problem: 'the log device cannot be read: no region is taken to be in sync' };
  }
  const clean = new RegionBitmap(regionCount, { searchOnes: false });
  const refusal = adoptBits(image, regionCount, syncMode, clean);
  if (refusal !== null) return { found: null, problem: refusal };
  const reason = record.judge(image, subject, clean);
  if (reason === null) return { found: clean };
  const problem = `THE LOG IS NOT OF THIS MIRROR AS IT IS NOW: ${reason}. Nothing that it says is believed: the first leg is copied to the others`;
  return { found: clean, problem };
}
