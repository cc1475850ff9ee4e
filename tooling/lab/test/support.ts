import { afterAll, afterEach, beforeAll, beforeEach } from 'vitest';
import { reportDaemons } from '../src/daemon-report.js';
import { type Lab, openLab } from '../src/index.js';

/**
 * The lab of one test file: opened before its first test, closed after its last. When a test fails, the
 * machines' consoles are kept and their paths printed, and its error gets the daemons' state.
 * @param isSequence each test builds on the last, so none runs after a failure.
 * @returns a function, since the lab exists only once tests run:
 *   `const lab = useLab(); … await lab().boot()`.
 */
export function useLab({ isSequence = false } = {}): () => Lab {
  let lab: Lab | undefined;
  let hasFailed = false;
  beforeAll(async () => {
    lab = await openLab();
  });
  beforeEach(({ skip }) => skip(isSequence && hasFailed, 'it builds on a test that has failed'));
  afterEach(async ({ task: { result } }) => {
    if (result?.state !== 'fail') return;
    hasFailed = true;
    lab?.noteFailure();
    const [error] = result.errors ?? [];
    if (error !== undefined) error.message += `\n${await reportDaemons()}`;
  });
  afterAll(() => lab?.close());
  return () => {
    if (lab === undefined)
      throw new Error('the lab is open only while tests run: call lab() inside a test or hook');
    return lab;
  };
}

/** The kernel's own disk log (drivers/md/dm-log.c, format version 2), read independently of our packages. */
export interface DiskLogImage {
  readonly magic: number;
  readonly version: number;
  readonly regionCount: number;
  /** Regions whose bit is 0: may differ between legs. */
  readonly dirtyRegions: number[];
}

export const DISK_LOG_MAGIC = 0x4d695272;
const BITMAP_OFFSET_BYTES = 1024;

/**
 * Sector 0: u32 magic, u32 version, u64 regions; from byte 1024 one bit per region, little-endian bit order,
 * 1 is clean.
 */
export function decodeDiskLog(bytes: Buffer, regionCount: number): DiskLogImage {
  const dirtyRegions: number[] = [];
  for (let region = 0; region < regionCount; region++) {
    const byte = bytes.readUInt8(BITMAP_OFFSET_BYTES + (region >> 3));
    if (((byte >> (region & 7)) & 1) === 0) dirtyRegions.push(region);
  }
  return {
    magic: bytes.readUInt32LE(0),
    version: bytes.readUInt32LE(4),
    regionCount: Number(bytes.readBigUInt64LE(8)),
    dirtyRegions,
  };
}
