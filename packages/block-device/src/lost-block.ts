/** A block that no complete leg can read. Nothing here writes: another leg may hold the last good copy. */
import { createHash } from 'node:crypto';
import { BLOCK_BYTES, type CopyJob, type Range } from './copy-range.js';
import type { LegIo } from './leg-io.js';

/** A source must fail the block this often, between good reads. A failing path does not choose its blocks. */
const ROUNDS = 3;

/** Null: the leg cannot read the block. */
async function digestOf(
  leg: Pick<LegIo, 'read'>,
  { from, length }: Range,
  buffer: Uint8Array,
): Promise<string | null> {
  const data = buffer.subarray(0, length);
  return leg.read(data, from).then(
    () => createHash('sha256').update(data).digest('hex').slice(0, 32),
    () => null,
  );
}

/**
 * Whether the leg works, and cannot read this block. Never rejects.
 *
 * @param distance of the block that has to be good, as a share of the mirror.
 */
export async function failsOnly(
  leg: Pick<LegIo, 'read'>,
  block: Range,
  mirrorBytes: number,
  buffer: Uint8Array,
  distance = 1 / 2,
): Promise<boolean> {
  const canRead = async (range: Range): Promise<boolean> => (await digestOf(leg, range, buffer)) !== null;
  // Bad sectors come in groups, so the good block is sought far away.
  const blocks = Math.floor(mirrorBytes / BLOCK_BYTES);
  const far = Math.floor(block.from / BLOCK_BYTES + blocks * distance) % blocks;
  const good = { from: far * BLOCK_BYTES, length: BLOCK_BYTES };
  for (let round = 0; round < ROUNDS; round++)
    if (!(await canRead(good)) || (await canRead(block))) return false;
  return canRead(good);
}

/**
 * Checks that each source works, and fails just this block. Returns digests of what the other legs hold there.
 * Null: a source may be able to read the block later. Never rejects.
 */
export async function confirmLostBlock(
  { legs, sources, buffer }: Pick<CopyJob, 'legs' | 'sources' | 'buffer'>,
  block: Range,
  mirrorBytes: number,
): Promise<string[] | null> {
  if (sources.length === 0) return null;
  for (const source of sources) if (!(await failsOnly(source, block, mirrorBytes, buffer))) return null;
  const digests: (string | null)[] = [];
  for (const leg of legs) if (!sources.includes(leg)) digests.push(await digestOf(leg, block, buffer));
  return digests.flatMap((digest) => digest ?? []);
}

/** Whether every leg can read the block, and none holds what {@link confirmLostBlock} found. Never rejects. */
export async function isRewritten(
  legs: readonly LegIo[],
  block: Range,
  digests: readonly string[],
  buffer: Uint8Array,
): Promise<boolean> {
  // Rebuilt legs come last. Reading them first spares the bad sector.
  for (const leg of [...legs].reverse()) {
    const digest = await digestOf(leg, block, buffer);
    if (digest === null || digests.includes(digest)) return false;
  }
  return true;
}
