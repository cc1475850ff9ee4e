/**
 * Records for all nodes that a leg was used without its mirror, while the image may belong to another node.
 * The findings are in a block of the log device, behind the image. Neither the daemons nor the kernel use it.
 *
 * | offset | size | field   | type  | content                         |
 * |      0 |    8 | magic   | bytes | "DMLGBARE"                     |
 * |      8 |    4 | crc     | u32   | CRC-32 of bytes 12…4095        |
 * |     12 |    2 | version | u16   | 1                              |
 * |     14 |    2 | length  | u16   | of the text                    |
 * |     16 |    … | text    | UTF-8 | a finding on each line         |
 *
 * The block ends at the largest power of two that the device reaches, which leaves the image room to grow.
 * Readers check before each power of two, so they also find the block after the device has grown.
 */

import { crc32 } from '@dmlog/bitmap';
import { imageBytes, judgeHeader, readHeader, readImageRecord } from '@dmlog/log';
import { toPlainImage } from '@dmlog/log/internal';
import type { ImageSource } from './image-source.js';

/** A page: one write, with logical sectors of 512 or 4,096 bytes. */
const BLOCK_BYTES = 4096;
const MAGIC = 'DMLGBARE';
const VERSION = 1;
const AT = { crc: 8, version: 12, length: 14, text: 16 } as const;

export type ReadableDevice = Pick<ImageSource, 'sizeBytes' | 'blockBytes' | 'read'>;

export interface FindingsBlock {
  readonly position: number;
  /** For the operator. A block that cannot be understood or read has one line that says so. */
  readonly findings: readonly string[];
  readonly isUnreadable: boolean;
}

/** The blocks that may hold findings. @throws if the image's header cannot be read. */
export async function readFindings(device: ReadableDevice): Promise<FindingsBlock[]> {
  const blocks = await Promise.all((await positionsOn(device)).map((at) => blockAt(device, at)));
  return blocks.filter(({ findings }) => findings.length > 0);
}

/**
 * Adds findings, and drops the oldest ones if the block is full. On stable media when it resolves. If two nodes
 * write at once, the findings of one of them remain, which refuses the same starts.
 *
 * @throws if the device has no room, or fails.
 */
export async function addFindings(device: ImageSource, added: readonly string[]): Promise<void> {
  const position = (await positionsOn(device)).at(-1);
  if (position === undefined) throw new Error('it has no room behind the log');
  const before = await blockAt(device, position);
  const kept = before.findings.filter((old) => added.every((line) => withoutTime(line) !== withoutTime(old)));
  await device.write(encode([...(before.isUnreadable ? [] : kept), ...added]), position);
}

/** Erases the blocks that are still as they were `seen`. A finding that was added since then stays. */
export async function clearFindings(device: ImageSource, seen: readonly FindingsBlock[]): Promise<void> {
  for (const { position, findings } of await readFindings(device))
    if (seen.some((block) => block.position === position && block.findings.join() === findings.join()))
      await device.write(new Uint8Array(BLOCK_BYTES), position);
}

/** A start that is tried again and again repeats its finding with another time at the end. */
const withoutTime = (finding: string): string => finding.replace(/ at \S+$/, '');

/** In ascending order. None lies in the image. */
async function positionsOn(device: ReadableDevice): Promise<number[]> {
  if (device.sizeBytes < 2 * BLOCK_BYTES || device.blockBytes > BLOCK_BYTES) return [];
  const head = await device.read(BLOCK_BYTES, 0);
  toPlainImage(head);
  const verdict = judgeHeader(readHeader(head));
  // The header's count is written after the bits, so the record may have a higher one.
  const counts =
    verdict.kind === 'known' ? [verdict.regionCount, readImageRecord(head)?.regionCount ?? 0] : [];
  const imageEnd = imageBytes(Math.max(0, ...counts), BLOCK_BYTES);
  const positions: number[] = [];
  for (let end = 2 * BLOCK_BYTES; end <= device.sizeBytes; end *= 2)
    if (end - BLOCK_BYTES >= imageEnd) positions.push(end - BLOCK_BYTES);
  return positions;
}

async function blockAt(device: ReadableDevice, position: number): Promise<FindingsBlock> {
  const bytes = await device.read(BLOCK_BYTES, position).catch(() => null);
  const doubt = (what: string): string[] => [
    `the block at byte ${position} of the log device, which records legs that were used without the mirror, ${what}`,
  ];
  if (bytes === null) return { position, findings: doubt('cannot be read'), isUnreadable: true };
  const findings = decode(Buffer.from(bytes)) ?? doubt('is damaged or of a newer version');
  return { position, findings, isUnreadable: false };
}

/** Null: the block has the magic, and cannot be understood. */
function decode(block: Buffer): string[] | null {
  if (block.toString('latin1', 0, MAGIC.length) !== MAGIC) return [];
  if (block.readUInt32LE(AT.crc) !== crc32(block, AT.version, BLOCK_BYTES)) return null;
  if (block.readUInt16LE(AT.version) !== VERSION) return null;
  return block.toString('utf8', AT.text, AT.text + block.readUInt16LE(AT.length)).split('\n');
}

function encode(findings: readonly string[]): Buffer {
  const lines = [...findings];
  while (lines.length > 1 && Buffer.byteLength(lines.join('\n')) > BLOCK_BYTES - AT.text) lines.shift();
  const block = Buffer.alloc(BLOCK_BYTES);
  block.write(MAGIC, 'latin1');
  block.writeUInt16LE(VERSION, AT.version);
  block.writeUInt16LE(block.write(lines.join('\n'), AT.text), AT.length);
  block.writeUInt32LE(crc32(block, AT.version, BLOCK_BYTES), AT.crc);
  return block;
}
