/** Finds out what a device holds: by the magic numbers that dmlog knows, then by blkid. */

import { createHash } from 'node:crypto';
import { blkidSignatures, type Content, type Signature } from '@dmlog/block-device';
import { contentOf, HEAD_BYTES, TAIL_BYTES, unknownContent } from '@dmlog/block-device/internal';
import type { ImageSource } from './image-source.js';

/** blkid looks no further from either end of a device. The last header of LUKS2 is at 4 MiB. */
const PROBED_BYTES = (4 << 20) + 65_536;

/**
 * @param path of the same device or file, for blkid.
 * @throws if the first or the last bytes cannot be read.
 */
export async function examine(source: ImageSource, path: string): Promise<Content> {
  const { head, tail } = await endsOf(source, HEAD_BYTES, TAIL_BYTES);
  const known = contentOf({ sizeBytes: source.sizeBytes, sectorBytes: source.blockBytes, head, tail });
  if (known.isLog) return known;
  const isZeros = [head, tail].every((bytes) => bytes.every((byte) => byte === 0));
  const digest = isZeros ? {} : { digest: createHash('sha256').update(head).update(tail).digest('hex') };
  if (known.signatures.some(({ id }) => id !== '')) return { ...known, ...digest };
  const signatures = [...known.signatures, ...(await blkidSignatures(path))];
  return { ...known, ...digest, signatures: signatures.length > 0 ? signatures : await unreadParts(source) };
}

async function endsOf(source: ImageSource, headBytes: number, tailBytes: number) {
  const whole = source.sizeBytes - (source.sizeBytes % source.blockBytes);
  const length = Math.min(tailBytes, whole);
  return {
    head: await source.read(Math.min(headBytes, whole)),
    tail: await source.read(length, whole - length),
  };
}

const unreadParts = (source: ImageSource): Promise<Signature[]> =>
  endsOf(source, PROBED_BYTES, PROBED_BYTES).then(
    () => [],
    () => [unknownContent('a part of it cannot be read')],
  );
