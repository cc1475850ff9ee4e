import type { RecordedLeg } from '@dmlog/log';
import { expect, it } from 'vitest';
import { currentBoot, findLeg } from '../src/leg-identity.js';
import { findMissing, isUsable } from '../src/missing-legs.js';
import { SysfsTree } from './helpers/sysfs-tree.js';

/** A leg that a mirror goes on without is found again, and no other disk is taken for it. */
const named = { 'device/wwid': 'naa.5000' };
const recorded = async (tree: SysfsTree, number: string): Promise<RecordedLeg> => {
  const { isStandIn: _, ...found } = await findLeg(number, tree);
  return { ...found, offsetSectors: 0, staleSince: 1, isNew: false };
};

it('by its worldwide name, whatever it is called by now', async () => {
  const before = new SysfsTree();
  before.add('sdb', '8:16', { ...named, diskseq: '3' });
  const leg = await recorded(before, '8:16');
  expect(leg).toMatchObject({ name: 'sdb', sequence: 3, identity: expect.stringMatching(/^[0-9a-f]{32}$/) });
  const after = new SysfsTree();
  after.add('sdb', '8:16', { 'device/wwid': 'naa.6000', diskseq: '1' });
  expect(await findMissing(leg, null, after)).toBeNull();
  after.add('sdc', '8:32', { ...named, diskseq: '2' });
  expect(await findMissing(leg, null, after)).toBe('8:32');
});

it('not by a name that two disks have, unless it has never left', async () => {
  const tree = new SysfsTree();
  tree.add('sdb', '8:16', { ...named, diskseq: '3' });
  tree.add('sdc', '8:32', { ...named, diskseq: '4' });
  const leg = await recorded(tree, '8:16');
  expect(await findMissing(leg, currentBoot(), tree)).toBe('8:16');
  expect(await findMissing({ ...leg, sequence: 2 }, currentBoot(), tree)).toBeNull();
  expect(await findMissing(leg, 'ff'.repeat(8), tree)).toBeNull();
});

it('by its number where it has no name: only the same disk, and only in the same boot', async () => {
  const tree = new SysfsTree();
  tree.add('vdb', '252:16', { diskseq: '7' });
  const leg = await recorded(tree, '252:16');
  expect(await findMissing(leg, currentBoot(), tree)).toBe('252:16');
  expect(await findMissing(leg, 'ff'.repeat(8), tree)).toBeNull();
  expect(await findMissing({ ...leg, sequence: 8 }, currentBoot(), tree)).toBeNull();
});

it('a device that cannot be opened is not usable', async () => {
  const tree = new SysfsTree();
  tree.add('sdb', '8:16');
  expect(await isUsable('8:16', 0, tree)).toBe(false);
  expect(await isUsable('8:32', 0, tree)).toBe(false);
});
