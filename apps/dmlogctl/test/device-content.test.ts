import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { blkidSignatures, type Content } from '@dmlog/block-device';
import { systemProgramEnvironment } from '@dmlog/device-mapper/internal';
import { openSource } from '@dmlog/mirrors/internal';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { examine } from '../../../packages/mirrors/src/devices/block-device.js';
import { Computer } from './helpers/computer.js';
import { scratch } from './helpers/daemon.js';

/** As mkfs.ocfs2, mkfs.xfs and mdadm made them, compressed. File systems are cut behind their superblocks. */
const IMAGES = new Map<string, Buffer>(
  fs
    .readFileSync(new URL('fixtures/images.jsonl', import.meta.url), 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
    .map(({ name, bytes }) => [name, brotliDecompressSync(Buffer.from(bytes, 'base64'))]),
);
const MIB = 1 << 20;

function file(bytes: Uint8Array): string {
  const path = join(scratch(), 'image');
  fs.writeFileSync(path, bytes);
  return path;
}
const image = (name: string): string => file(IMAGES.get(name) ?? expect.unreachable());

/** 8 MiB of zeros with these magic numbers, in latin1. */
function marked(...marks: (readonly [at: number, magic: string])[]): string {
  const bytes = Buffer.alloc(8 * MIB);
  for (const [at, magic] of marks) bytes.write(magic, at, 'latin1');
  return file(bytes);
}

function minix(inodes: number): string {
  const path = marked();
  execFileSync('mkfs.minix', ['-i', String(inodes), path], { env: systemProgramEnvironment() });
  return path;
}

async function contentIn(path: string): Promise<Content> {
  const source = await openSource(path, { writable: false });
  return examine(source, path).finally(() => source.close());
}

/** `mirror create` with legs that hold what these files do. */
async function create(first: string, second: string) {
  const machine = await new Computer().start();
  machine.contents['a'] = await contentIn(first);
  machine.contents['b'] = await contentIn(second);
  return machine.run('mirror', 'create', 'm', '--leg', '/dev/a', '/dev/b');
}

describe('with the real blkid', () => {
  it.each([
    ['an external XFS log', () => image('xfs-log'), /holds a signature of xfs_external_log/],
    ['a member of a DDF array', () => image('ddf'), /ddf_raid_member/],
    [
      'a member of an IMSM array',
      () => marked([8 * MIB - 1024, 'Intel Raid ISM Cfg Sig. 1.0.00']),
      /isw_raid/,
    ],
    ['VMFS', () => marked([2 * MIB, '\x5e\xf1\xab\x2f']), /a VMFS file system/],
    ['a Minix file system', () => minix(64), /a minix file system/],
  ])('%s is not overwritten', async (_, make, message) => {
    expect(await create(marked(), make())).toMatchObject({ code: 64, error: expect.stringMatching(message) });
  });

  it.each([
    ['ocfs2 file systems', () => image('ocfs2'), () => image('ocfs2-other')],
    ['members of one DDF array', () => image('ddf'), () => image('ddf-other')],
    ['file systems that have no uuid', () => minix(64), () => minix(128)],
  ])('two %s are no copies, and one of them twice is', async (_, one, other) => {
    const first = one();
    expect(await create(first, other())).toMatchObject({
      code: 64,
      error: expect.stringContaining('that the first leg does not have'),
    });
    expect(await create(first, first)).toMatchObject({ code: 0 });
  });

  it('an empty device is empty', async () => {
    expect(await contentIn(marked())).toEqual({ isLog: false, signatures: [] });
  });

  it('two signatures on one device are not nothing', async () => {
    const path = minix(64);
    const both = fs.readFileSync(path);
    both.write('\x5e\xf1\xab\x2f', 2 * MIB, 'latin1');
    expect((await contentIn(file(both))).signatures).toEqual([
      { what: expect.stringContaining('several'), id: '' },
    ]);
  });

  it('a device that blkid cannot open is not empty', async () => {
    const [found] = await blkidSignatures(join(scratch(), 'gone'));
    expect(found?.what).toMatch(/unknown content \(blkid -p failed: .*no such file/);
  });

  it.each([2 * MIB, -3 * MIB])('a device that cannot be read at byte %i is not empty', async (offset) => {
    const path = marked();
    const source = await openSource(path, { writable: false });
    onTestFinished(() => source.close());
    const bad = offset < 0 ? source.sizeBytes + offset : offset;
    const read = (length: number, at = 0) =>
      at <= bad && at + length > bad ? Promise.reject(new Error('EIO')) : source.read(length, at);
    expect((await examine({ ...source, read }, path)).signatures[0]?.what).toContain('cannot be read');
  });

  it("is found with cron's PATH", async () => {
    const path = image('xfs-log');
    vi.stubEnv('PATH', '/nonexistent');
    onTestFinished(() => void vi.unstubAllEnvs());
    expect((await blkidSignatures(path))[0]?.what).toContain('xfs_external_log');
  });
});
