import type { DaemonStatus } from '@dmlog/control';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { lostWrites, type Writer } from './block-writer.js';
import { POLL } from './direct-rig.js';
import { type Leg, Rig, writeBlock } from './legs-rig.js';
import { useLab } from './support.js';

/** A program's read meets a bad sector in a mirror without direct reads. Each test builds on the last. */
const lab = useLab({ isSequence: true });

const MIB = 2 ** 20;
const disks = { a: disk('8M'), b: disk('8M'), c: disk('8M'), log: disk('1M') };
let rig: Rig;

const logOf = async () =>
  ((await rig.singled.status()) as DaemonStatus).logs.find(({ state }) => state === 'live');
const hasRepair = (leg: Leg, fields: object) =>
  expect
    .poll(async () => (await logOf())?.repairs?.find((one) => one.leg === leg), POLL)
    .toMatchObject(fields);
const canRead = async (sector: number): Promise<boolean> =>
  (
    await rig.machine.run(`dd if=/dev/mapper/m of=/dev/null skip=${sector} count=1 iflag=direct`, {
      check: false,
    })
  ).code === 0;

beforeAll(async () => {
  disks.a.randomize(1);
  rig = await Rig.boot(lab(), disks, ['a', 'b', 'log'], { modules: ['dm-dust'] });
  await rig.ctl('mirror create m --leg /dev/mapper/a /dev/mapper/b --log /dev/mapper/log --force');
  await rig.ctl('wait m');
});
afterAll(() => rig?.machine.powerCut());

it('rewrites the sectors of each leg in turn, under writes', async () => {
  const data = disks.a.read(MIB);
  const writers: Writer[] = [];
  const writer = await rig.write(writers, MIB);
  for (const [leg, order] of [
    ['a', 'b a'],
    ['b', 'a b'],
  ] as const) {
    await rig.spoil(leg, 5000, 12_001);
    expect(await canRead(5000)).toBe(true);
    await hasRepair(leg, { isRunning: false, repairedSectors: 16 });
    expect(await rig.canRead(leg)).toBe(true);
    await rig.becomes(`${order} in sync`);
  }
  await writer.end();
  expect(lostWrites(disks.a, writers)).toEqual([]);
  expect([legsEqual(disks.a, disks.b), disks.a.read(MIB).equals(data)]).toEqual([true, true]);
  expect(await logOf()).toMatchObject({ needsTable: null });
});

it('names a sector that no leg has until it is written, and reads all others', async () => {
  for (const leg of ['a', 'b'] as const) await rig.spoil(leg, 9000);
  expect(await canRead(9000)).toBe(false);
  await hasRepair('a', { lostSectors: 8, firstLostSector: 9000 });
  expect(await canRead(5000)).toBe(true);
  expect((await rig.ctl('doctor', false)).stdout).toMatch(/8 sectors of m .* cannot be read from any leg/);
  await rig.machine.run('dd if=/dev/zero of=/dev/mapper/m bs=4k seek=1125 count=1 oflag=direct');
  await hasRepair('a', { isRunning: false, lostSectors: 0 });
  expect(await canRead(9000)).toBe(true);
});

it('rewrites a sector under a core log, without a reload', async () => {
  await rig.machine.run('dmsetup remove --retry m');
  await rig.ctl('mirror create m --leg /dev/mapper/a /dev/mapper/b --force');
  await rig.ctl('wait m');
  const before = await logOf();
  await rig.spoil('a', 7000);
  expect(await canRead(7000)).toBe(true);
  await hasRepair('a', { isRunning: false, repairedSectors: 8 });
  expect([await rig.canRead('a'), legsEqual(disks.a, disks.b)]).toEqual([true, true]);
  expect(await logOf()).toMatchObject({ luid: before?.luid, inSyncCount: before?.regionCount });
});

it('keeps two legs of a core log complete while a third leaves and returns', async () => {
  await rig.machine.run('dmsetup remove --retry m');
  await rig.plug('c');
  await rig.ctl('mirror create m --leg /dev/mapper/a /dev/mapper/b /dev/mapper/c --force');
  await rig.ctl('wait m');
  await expect
    .poll(async () => (await logOf())?.legs?.map(({ state }) => state), POLL)
    .toEqual(Array(3).fill('complete'));
  await rig.spoil('a', 11_000);
  await rig.kill('c');
  await rig.machine.run(writeBlock());
  await rig.becomes('a b in sync');
  // A copy would have met that sector.
  expect([await rig.canRead('a'), (await logOf())?.lostBlocks]).toEqual([false, undefined]);

  await rig.heal('c');
  await rig.becomes('a c b in sync');
  expect([await rig.canRead('a'), (await logOf())?.lostBlocks]).toEqual([true, undefined]);
  expect([legsEqual(disks.a, disks.b), legsEqual(disks.a, disks.c)]).toEqual([true, true]);
});
