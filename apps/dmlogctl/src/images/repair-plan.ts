import { bitmapBytes, cloneBitmap, RegionBitmap } from '@dmlog/bitmap';
import { type ImageHeader, imageBytes, judgeHeader, readHeader, writeHeader } from '@dmlog/log';
import { BITMAP_OFFSET, IMAGE_VERSION, REGION_COUNT_MAX } from '@dmlog/log/internal';
import { CommandFailure, ExitCode } from '@dmlog/mirrors';
import { noLog, strayBits } from './image-file.js';

/** Regions from the first to the last one, both included. */
export type RegionRun = readonly [from: number, to: number];

export interface RepairRequest {
  /** How many regions the mirror has; undefined: as the header says. */
  readonly regions: number | undefined;
  /** Further regions to make dirty. */
  readonly dirty: readonly RegionRun[];
  readonly allDirty: boolean;
}

/** How much of an image can be trusted. */
export interface Judgement {
  /** What is wrong with the header, if anything is. */
  readonly findings: readonly string[];
  /** Regions that the repaired image has. */
  readonly regionCount: number;
  /** The bits of the regions below this count are trusted. All other regions become dirty. */
  readonly trustedCount: number;
}

/**
 * Judges the header of an image on a device with these sizes. `head` is null where it cannot be read.
 *
 * @throws CommandFailure if there is nothing to repair, or if the operator has to give the region count.
 */
export function judge(
  path: string,
  head: Uint8Array | null,
  { sizeBytes, blockBytes }: { sizeBytes: number; blockBytes: number },
  { regions }: RepairRequest,
): Judgement {
  const header = head === null ? null : readHeader(head);
  const { trusted, findings } = header === null ? UNREADABLE : trust(path, header, sizeBytes, blockBytes);
  const regionCount = regions ?? trusted;
  if (regionCount === 0) {
    throw new CommandFailure(
      ExitCode.DATA,
      `${path}: ${findings.join('; ')}: give the mirror's region count with --regions (its length divided by the region size, see dmsetup table)`,
    );
  }
  if (regionCount > REGION_COUNT_MAX)
    throw new CommandFailure(ExitCode.USAGE, `--regions: a log has at most ${REGION_COUNT_MAX} regions`);
  const needed = imageBytes(regionCount, blockBytes);
  if (needed > sizeBytes) {
    throw new CommandFailure(
      ExitCode.DATA,
      `${path}: a log of ${regionCount} regions needs ${needed} bytes, and there are ${sizeBytes}`,
    );
  }
  const others =
    trusted === 0 || trusted === regionCount
      ? []
      : [`the header names ${trusted} regions, and the mirror has ${regionCount}`];
  return { findings: [...findings, ...others], regionCount, trustedCount: Math.min(trusted, regionCount) };
}

const UNREADABLE = { trusted: 0, findings: ['the header cannot be read'] } as const;

/** How many regions' bits the header vouches for; 0 where it is damaged. */
function trust(
  path: string,
  header: ImageHeader,
  sizeBytes: number,
  blockBytes: number,
): { trusted: number; findings: string[] } {
  const verdict = judgeHeader(header);
  if (verdict.kind === 'blank') {
    const { message, exitCode } = noLog(path, header);
    throw new CommandFailure(
      exitCode,
      `${message} If it is, there is nothing to repair: the next resume makes a new log there, and everything is copied`,
    );
  }
  if (verdict.kind === 'refused') {
    const findings = [`format version ${header.version} is not known, and the daemon refuses it`];
    return { trusted: 0, findings };
  }
  const { regionCount } = verdict;
  if (regionCount === 0 || imageBytes(regionCount, blockBytes) > sizeBytes) {
    const findings = [`the header names ${header.regionCount} regions, which is impossible`];
    return { trusted: 0, findings };
  }
  const findings = header.version === IMAGE_VERSION ? [] : [`format version ${header.version} is obsolete`];
  return { trusted: regionCount, findings };
}

export interface Repair {
  readonly findings: readonly string[];
  readonly regionCount: number;
  /** The image as it has to be. */
  readonly bytes: Uint8Array;
  /** Clean regions, as a daemon would take the image before and after. After is never more. */
  readonly cleanBefore: RegionBitmap;
  readonly cleanAfter: RegionBitmap;
  /**
   * The parts of `bytes` to write, by ascending offset. Each is whole blocks, and at most
   * {@link WRITE_BYTES_MAX} long.
   */
  readonly changes: readonly { readonly offset: number; readonly length: number }[];
}

/** The size limit of one write. */
export const WRITE_BYTES_MAX = 1 << 20;

/**
 * Plans the repaired image. `image` is whole blocks, with zeros for unreadable blocks. Bits are only cleared,
 * so dirty regions stay dirty.
 *
 * @param unreadable offsets of unreadable blocks. They are written again.
 */
export function planRepair(
  image: Uint8Array,
  blockBytes: number,
  { findings, regionCount, trustedCount }: Judgement,
  unreadable: ReadonlySet<number>,
  { dirty, allDirty }: RepairRequest,
): Repair {
  const bitmap = (of: Uint8Array): Uint8Array =>
    of.subarray(BITMAP_OFFSET, BITMAP_OFFSET + bitmapBytes(regionCount));
  const cleanBefore = new RegionBitmap(regionCount);
  cleanBefore.load(bitmap(image));
  cleanBefore.clearRange(trustedCount, regionCount);
  const cleanAfter = cloneBitmap(cleanBefore);
  if (allDirty) cleanAfter.clearRange(0, regionCount);
  for (const [from, to] of dirty) cleanAfter.clearRange(from, to + 1);
  assertOnlyDirtier(cleanBefore, cleanAfter);
  const bytes = image.slice();
  writeHeader(bytes, regionCount);
  bitmap(bytes).set(cleanAfter.bytes.subarray(0, bitmapBytes(regionCount)));
  const stray = trustedCount === regionCount ? strayBits(bitmap(image), regionCount) : 0;
  return {
    findings: [
      ...findings,
      ...(unreadable.size === 0 ? [] : [`${unreadable.size} blocks of ${blockBytes} bytes cannot be read`]),
      ...(stray === 0 ? [] : [`${stray} ${stray === 1 ? 'bit is' : 'bits are'} set beyond the last region`]),
    ],
    regionCount,
    bytes,
    cleanBefore,
    cleanAfter,
    changes: changesOf(image, bytes, blockBytes, unreadable),
  };
}

/** A wrongly clean bit would let legs differ silently, so every repair is checked for that. */
function assertOnlyDirtier(before: RegionBitmap, after: RegionBitmap): void {
  const gained = cloneBitmap(after);
  gained.andNot(before);
  if (gained.count > 0)
    throw new Error('the repair would make regions clean: this is a bug, nothing was written');
}

function changesOf(
  before: Uint8Array,
  after: Uint8Array,
  blockBytes: number,
  unreadable: ReadonlySet<number>,
): { offset: number; length: number }[] {
  const changes: { offset: number; length: number }[] = [];
  for (let offset = 0; offset < after.byteLength; offset += blockBytes) {
    const end = offset + blockBytes;
    const isSame = Buffer.compare(before.subarray(offset, end), after.subarray(offset, end)) === 0;
    if (isSame && !unreadable.has(offset)) continue;
    const last = changes.at(-1);
    if (last !== undefined && last.offset + last.length === offset && last.length < WRITE_BYTES_MAX) {
      last.length += blockBytes;
    } else {
      changes.push({ offset, length: blockBytes });
    }
  }
  return changes;
}

/** `7`, `3-9`, or a list of them as the product prints it: `3-5, 9`. */
export function parseRuns(text: string): RegionRun[] {
  return text.split(/[\s,]+/).flatMap((text) => (text === '' ? [] : [parseRun(text)]));
}

function parseRun(text: string): RegionRun {
  const [, first, last] = /^([0-9]{1,10})(?:[-\u2013]([0-9]{1,10}))?$/.exec(text) ?? [];
  const [from, to] = [Number(first), Number(last ?? first)];
  if (from <= to) return [from, to];
  const what = text === '…' ? 'the list was cut off, more regions belong to it' : 'give regions, as 7 or 3-9';
  throw new CommandFailure(ExitCode.USAGE, `--dirty ${JSON.stringify(text)}: ${what}`);
}
