/** Makes the legs of a mirror equal in a range of bytes. */
import type { LegIo } from './leg-io.js';

/** A range that no source can read is halved down to this: a page, which every disk can read by itself. */
export const BLOCK_BYTES = 4096;

/** Bytes of the mirror, not of a leg. */
export interface Range {
  readonly from: number;
  readonly length: number;
}

/** The range in pieces of `step` bytes. The last piece may be shorter. */
export const piecesOf = ({ from, length }: Range, step: number): Range[] =>
  Array.from({ length: Math.ceil(length / step) }, (_, i) => ({
    from: from + i * step,
    length: Math.min(step, length - i * step),
  }));

export type CopyFailure =
  /** No source can read this range. */
  | { readonly kind: 'read'; readonly range: Range; readonly error: unknown }
  /** These legs, with these places in the table, did not take the data. */
  | {
      readonly kind: 'write';
      readonly legs: readonly LegIo[];
      readonly places: readonly number[];
      readonly error: unknown;
    }
  | { readonly kind: 'aborted' };

export interface CopyJob {
  /** The legs to make equal. A source that is not among them is only read. */
  readonly legs: readonly LegIo[];
  /** Those that have all acknowledged data, in the order in which they are tried. */
  readonly sources: readonly LegIo[];
  /** Legs that are not written. Absent: none. */
  readonly skipped?: readonly LegIo[];
  /** Aligned for direct I/O. Its length is a multiple of {@link BLOCK_BYTES}. */
  readonly buffer: Uint8Array;
  /** No write begins once this is true. */
  readonly isAborted: () => boolean;
  /** No source can read this block. True: each leg keeps what it has there, and the copy goes on. Never rejects. */
  readonly maySkip?: ((job: CopyJob, block: Range) => Promise<boolean>) | undefined;
  /** `leg` could not read the range, and has been given what `source` has there. */
  readonly onRewritten: (leg: LegIo, source: LegIo, range: Range) => void;
}

/** Nothing else may write to the range meanwhile. Resolves when no I/O is under way; never rejects. */
export async function copyRange(job: CopyJob, range: Range): Promise<CopyFailure | null> {
  for (const piece of piecesOf(range, job.buffer.byteLength)) {
    const failure = await copyPart(job, piece);
    if (failure !== null) return failure;
  }
  return null;
}

async function copyPart(job: CopyJob, range: Range): Promise<CopyFailure | null> {
  const data = job.buffer.subarray(0, range.length);
  let error: unknown;
  for (const [tried, source] of job.sources.entries()) {
    try {
      await source.read(data, range.from);
    } catch (cause) {
      error = cause;
      continue;
    }
    const failure = await writeOthers(job, source, data, range.from);
    const rewritten = job.sources
      .slice(0, failure === null ? tried : 0)
      .filter((leg) => job.legs.includes(leg));
    for (const leg of rewritten) job.onRewritten(leg, source, range);
    return failure;
  }
  if (range.length <= BLOCK_BYTES)
    return (await job.maySkip?.(job, range)) === true ? null : { kind: 'read', range, error };
  // Each source may have a bad sector in another place.
  const half = Math.ceil(range.length / 2 / BLOCK_BYTES) * BLOCK_BYTES;
  return (
    (await copyPart(job, { from: range.from, length: half })) ??
    copyPart(job, { from: range.from + half, length: range.length - half })
  );
}

async function writeOthers(
  job: CopyJob,
  source: LegIo,
  data: Uint8Array,
  position: number,
): Promise<CopyFailure | null> {
  if (job.isAborted()) return { kind: 'aborted' };
  const targets = job.legs.filter((leg) => leg !== source && job.skipped?.includes(leg) !== true);
  const results = await Promise.allSettled(targets.map((leg) => leg.write(data, position)));
  const rejected = results.find((result) => result.status === 'rejected');
  if (rejected === undefined) return null;
  const legs = targets.filter((_, i) => results[i]?.status === 'rejected');
  return { kind: 'write', legs, places: legs.map((leg) => job.legs.indexOf(leg)), error: rejected.reason };
}
