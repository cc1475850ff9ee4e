import { beforeAll, expect, it } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { type Disks, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** A leg is gone, and another disk has its identity. The mirror is too large to be compared whole. */
const lab = useLab();
const WRITE = 'dd if=/dev/urandom of=/dev/mapper/m bs=4k seek=9000 count=1 oflag=direct conv=fsync';
let disks: Disks;
let rig: Rig;

beforeAll(async () => {
  disks = { a: disk('40M'), b: disk('40M'), c: disk('40M'), log: disk('1M') };
  rig = await Rig.boot(lab(), disks, ['a', 'b']);
});

const refusals = () => rig.errors().filter((line) => line.startsWith('DISK b IS LEFT ALONE'));
const wipe = () => disks.c.write(0, Buffer.alloc(disks.c.sizeBytes));

async function begin(log: string): Promise<void> {
  await rig.machine.run('dmsetup remove --retry m', { check: false });
  await rig.heal('b');
  await rig.machine.dmCreate('m', rig.table('a', 'b').replace(/4 LVM-m disk \S+ 1024/, log));
  await rig.machine.run('mkfs.ext4 -qF /dev/mapper/m');
  await rig.becomes('a b in sync');
  await rig.ctl('flush');
}

async function loseLeg(): Promise<void> {
  await rig.kill('b');
  await rig.machine.run(WRITE);
  await rig.becomes(/^a m-missing/);
}

/** Puts disk c into the place of leg b. */
async function isLeftAlone(why: RegExp): Promise<void> {
  const [before, count] = [disks.c.read(), refusals().length];
  await rig.swap('b', 'c');
  await expect.poll(async () => refusals()[count] ?? (await rig.look()), SLOW).not.toMatch(/^a m-missing/);
  expect(refusals()[count]).toMatch(why);
  expect(await rig.look()).toMatch(/^a m-missing/);
  expect(disks.c.read().equals(before)).toBe(true);
}

it('an empty disk is left alone, and is copied whole if a table names it', async () => {
  await begin(`4 U disk ${rig.machine.device('log')} 1024`);
  await loseLeg();
  await isLeftAlone(/differs from the mirror/);
  const table = rig.table('a', 'b').replace('LVM-m', 'U');
  await rig.machine.run(`dmsetup load m --table "${table}" && dmsetup resume --noflush m`);
  await rig.becomes('a b in sync');
  await rig.ctl('flush');
  expect(legsEqual(disks.a, disks.c)).toBe(true);
});

it.for(['disk', 'core'] as const)(
  'another file system is left alone, and the leg itself is taken back: %s log',
  async (type) => {
    await begin(type === 'disk' ? `5 U disk ${rig.machine.device('log')} 1024 sync` : '3 V core 1024');
    await loseLeg();
    wipe();
    await rig.machine.run(`mkfs.ext4 -qF ${rig.machine.device('c')}`);
    await isLeftAlone(/holds other data \(TYPE=ext4 UUID=/);
    await rig.machine.run('dmsetup remove --retry b');
    await rig.plug('b');
    await rig.becomes('a b in sync');
    await rig.machine.dmRemove('m');
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  },
);

it('an old copy of the mirror is left alone by the daemon and by up, and is copied whole on demand', async () => {
  const { machine } = rig;
  await machine.run(
    `dmsetup remove --retry m; dd if=/dev/zero of=${machine.device('log')} bs=4k count=1 oflag=direct`,
    { check: false },
  );
  await rig.ctl(`mirror create m --leg /dev/mapper/a /dev/mapper/b --log ${machine.device('log')} --save`);
  const write = 'dd if=/dev/urandom of=/dev/mapper/m bs=4k seek=701 count=1 oflag=direct conv=fsync';
  await rig.ctl('wait m');
  await machine.run(write);
  disks.c.write(0, disks.b.read());
  await machine.run(write);
  await rig.ctl('flush');
  await loseLeg();
  await isLeftAlone(/differs from the mirror/);
  await rig.ctl('down m');
  expect((await rig.ctl('up m')).stderr).toContain('has the id of a leg of m, but not its data');
  expect(await rig.look()).toMatch(/^a m-missing/);
  await rig.ctl('leg replace m /dev/mapper/b /dev/mapper/b --force');
  await rig.ctl('down m');
  expect(legsEqual(disks.a, disks.c)).toBe(true);
});

// It looks like a leg that was formatted while it was away.
it('a leg with a superblock that the mirror has lost is left alone, and is taken back on demand', async () => {
  const { machine } = rig;
  await rig.ctl('up m');
  await machine.run(
    `printf '%1080s\\123\\357%3014s' '' '' | tr ' ' '\\100' | dd of=/dev/mapper/m bs=4k oflag=direct`,
  );
  await loseLeg();
  await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=4k count=1 oflag=direct');
  await isLeftAlone(/holds other data \(TYPE=ext4 UUID=.*leg replace/);
  await rig.ctl('leg replace m /dev/mapper/b /dev/mapper/b --force');
  await rig.ctl('down m');
  expect(legsEqual(disks.a, disks.c)).toBe(true);
});
