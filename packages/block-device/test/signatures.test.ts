import fs from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { writeHeader } from '@dmlog/log';
import { describe, expect, it } from 'vitest';
import { contentOf, type DeviceEnds } from '../src/signatures.js';

/**
 * First 72 KiB and last 128 KiB of devices as the formats' own tools make them (mkfs, mkswap, sfdisk,
 * pvcreate, mdadm, cryptsetup; keys are zeros), one a line, compressed.
 */
const devices = new Map(
  fs
    .readFileSync(new URL('fixtures/devices.jsonl', import.meta.url), 'utf8')
    .trim()
    .split('\n')
    .map((line) => {
      const { name, sizeBytes, head, tail } = JSON.parse(line);
      const bytes = (text: string) => new Uint8Array(gunzipSync(Buffer.from(text, 'base64')));
      return [name as string, { sizeBytes, head: bytes(head), tail: bytes(tail) } as DeviceEnds];
    }),
);
const device = (name: string): DeviceEnds => devices.get(name) ?? expect.unreachable();
const found = (name: string) => contentOf(device(name)).signatures;

describe('what stands on a device', () => {
  it.each([
    ['ext4', 'an ext file system'],
    ['xfs', 'an XFS file system'],
    ['btrfs', 'a btrfs file system'],
    ['f2fs', 'an f2fs file system'],
    ['vfat32', 'a FAT file system'],
    ['vfat16', 'a FAT file system'],
    ['ntfs', 'an NTFS file system'],
    ['exfat', 'an exFAT file system'],
    ['swap', 'swap space'],
    ['swap64k', 'swap space'],
    ['gpt', 'a partition table (GPT)'],
    ['dos', 'a partition table (DOS)'],
    ['pv', 'an LVM physical volume'],
    ['luks1', 'an encrypted volume (LUKS)'],
    ['luks2', 'an encrypted volume (LUKS)'],
    ['md10', 'a member of an md array'],
    ['md11', 'a member of an md array'],
    ['md12', 'a member of an md array'],
  ])('%s: %s', (name, what) => {
    expect(found(name)).toMatchObject([{ what, id: expect.stringMatching(/[^\0]/) }]);
  });

  it.each([
    'ext4',
    'xfs',
    'btrfs',
    'f2fs',
    'vfat32',
    'vfat16',
    'ntfs',
    'exfat',
    'swap',
    'swap64k',
    'gpt',
    'pv',
  ])('%s fills the device that it was made on', (name) =>
    expect(found(name)[0]?.extentBytes).toBe(device(name).sizeBytes),
  );

  it('a DOS partition table reaches to the end of its last partition', () => {
    const table = Buffer.from(device('dos').head);
    expect(found('dos')[0]?.extentBytes).toBe(512 * (table.readUInt32LE(454) + table.readUInt32LE(458)));
  });

  it('the oldest md superblock has no id of the member', () => {
    expect(found('md090')).toEqual([{ what: 'a member of an md array', id: '' }]);
  });

  it('is told from another one of its kind', () => {
    expect(found('ext4')).not.toEqual(found('ext4-other'));
  });

  it('is nothing on an empty device, however small', () => {
    for (const sizeBytes of [0, 512, 4096, 1 << 20]) {
      const ends = { sizeBytes, head: new Uint8Array(sizeBytes), tail: new Uint8Array(sizeBytes) };
      expect(contentOf(ends)).toEqual({ isLog: false, signatures: [] });
    }
  });

  it('is a dirty log, whatever was there before it', () => {
    const { head, ...ends } = device('pv');
    const written = head.slice();
    writeHeader(written, 32);
    expect(contentOf({ ...ends, head: written })).toEqual({ isLog: true, signatures: [] });
  });
});
