import { beforeAll, expect, it } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { withoutReloads } from './labelled-rig.js';
import { type Disks, Rig, SLOW } from './legs-rig.js';
import { startLoad } from './resync-load.js';
import { useLab } from './support.js';

/** A leg dies during a resync, while programs write to regions that are not copied yet, and call fsync. */
const lab = useLab();
let disks: Disks;
let rig: Rig;

beforeAll(async () => {
  disks = { a: disk('32M'), b: disk('32M'), c: disk('1M'), log: disk('1M') };
  rig = await Rig.boot(lab(), disks, ['a', 'b'], { modules: ['dm-flakey', 'dm-delay'] });
});

it.for(['disk', 'core'] as const)('writes go on with the first leg: %s log', async (type) => {
  const { machine } = rig;
  const table = rig.table('a', 'b');
  await rig.delay('b', 500);
  await machine.dmCreate('m', type === 'disk' ? table : table.replace(/4 LVM-m disk \S+/, '3 core core'));
  const endLoad = await startLoad(rig, [3, 7, 11, 15, 19, 23, 27, 31]);
  await rig.failWrites('b');
  await rig.becomes(/^a m-missing/);
  await endLoad();
  await rig.heal('b');
  await rig.becomes('a b in sync');
  await machine.dmRemove('m');
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});

it('writes go on if a core log loses its state while the kernel holds a write and an fsync', async () => {
  const { machine } = rig;
  await rig.singled.set({ resyncRateMax: 65_536 });
  await machine.dmCreate('m', rig.table('a', 'b').replace(/4 LVM-m disk \S+ 1024/, '3 lost core 1024'));
  const status = async () => (await machine.run('dmsetup status --noflush m')).stdout;
  await expect.poll(status, SLOW).not.toContain(' 0/64 ');
  const held: Promise<unknown>[] = [];
  await withoutReloads(machine, async () => {
    await rig.failWrites('b');
    held.push(machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=4k count=1 oflag=direct'));
    held.push(machine.run('sync /dev/mapper/m'));
    await expect.poll(status, SLOW).toMatch(/ \d\/64 1 A[DF] /);
    await rig.singled.stop('SIGKILL');
    await machine.run('rm -r /run/dmlog/state');
    rig.singled = await startSingled(machine);
    // The kernel's worker asks for a region to copy before it serves this read.
    await machine.run('dd if=/dev/mapper/m of=/dev/null bs=4k count=1 skip=8000 iflag=direct');
  });
  await Promise.all(held);
  await rig.heal('b');
  await rig.becomes('a b in sync');
  await machine.dmRemove('m');
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});

it('writes go on where the kernel copies, and an fsync fails while its next region is being written', async () => {
  const { machine, sectors } = rig;
  const first = machine.device('a');
  const slowWrites = `0 ${sectors} delay ${first} 0 0 ${first} 0 12000 ${first} 0 0`;
  // dm-delay does not count a write that it delays.
  await machine.dmCreate('slow', slowWrites);
  await machine.run(`dmsetup load a --table "0 ${sectors} linear /dev/mapper/slow 0" && dmsetup resume a`);
  await rig.delay('b', 700);
  // The daemon copies no regions of 8 MiB.
  await machine.dmCreate('m', rig.table('a', 'b').replace(/4 LVM-m disk \S+ 1024/, '3 large core 16384'));
  const write = machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=4k count=1 seek=6144 oflag=direct');
  const status = async () => (await machine.run('dmsetup status --noflush m')).stdout;
  await expect.poll(status, { ...SLOW, interval: 200 }).toContain(' 3/4 ');
  await rig.failWrites('b');
  const fsync = machine.run('sync /dev/mapper/m');
  expect((await machine.run('cat /sys/block/dm-0/inflight')).stdout).not.toMatch(/ 0\n/);
  await Promise.all([write, fsync]);
  await rig.becomes(/^a m-missing/);
  await rig.heal('a');
  await rig.heal('b');
  await rig.becomes('a b in sync');
  await machine.dmRemove('m');
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});
