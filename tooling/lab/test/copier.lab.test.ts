import type { DaemonStatus } from '@dmlog/control';
import { beforeAll, describe, expect, it } from 'vitest';
import { disk, legsEqual, regionsThatDiffer } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { readsFrom } from './direct-rig.js';
import { type Disks, DMLOGCTL, type Leg, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** singled copies the regions of a mirror itself. */
const lab = useLab();
const MIB = 2 ** 20;
const NEEDS = { modules: ['dm-dust', 'dm-delay'] };
let disks: Disks;
let rig: Rig;

const log = async () => (await rig.singled.status()).logs[0];
const legs = async () => (await log())?.legs?.map(({ name, state }) => `${name} ${state}`);
const repaired = async (leg: Leg) =>
  ((await rig.singled.status()) as DaemonStatus).logs[0]?.repairs?.find((one) => one.leg === leg)
    ?.repairedSectors ?? 0;
const write = (mib: number) =>
  rig.machine.run(
    `dd if=/dev/urandom of=/dev/mapper/m bs=4k count=1 seek=${mib * 256} oflag=direct conv=fsync`,
  );
const restart = async () => {
  rig.singled = await startSingled(rig.machine, { args: ['--log-level', 'info'] });
};

/** Makes a mirror whose first copy stands still after one step. */
async function beginSlowCopy(table = rig.table('a', 'b')): Promise<void> {
  disks.b.randomize(2);
  await rig.singled.set({ resyncRateMax: 1 });
  await rig.machine.run(`dd if=/dev/zero of=${rig.machine.device('log')} bs=4k count=1 oflag=direct`);
  await rig.machine.dmCreate('m', table);
  await expect.poll(async () => (await log())?.inSyncCount, SLOW).toBe(2);
}

/** The sector cannot be read until it is written. */
async function spoil(leg: Leg, sector: number): Promise<void> {
  await rig.spoil(leg, sector);
  expect(await rig.canRead(leg)).toBe(false);
}

/** Regions of these MiB are dirty, and differ on the legs, as after writes that only reached the second. */
async function cutPowerAfterWrites(...mibs: number[]): Promise<void> {
  await rig.singled.set({ lazyClearMs: 3_600_000 });
  for (const mib of mibs) await write(mib);
  await rig.machine.powerCut();
  for (const mib of mibs) disks.b.write(mib * MIB + 8192, Buffer.alloc(512, mib));
  rig = await Rig.boot(lab(), disks, ['a', 'b', 'c'], NEEDS);
}

beforeAll(async () => {
  disks = { a: disk('16M'), b: disk('16M'), c: disk('16M'), log: disk('1M'), copy: disk('16M') };
  disks.a.randomize(1);
  rig = await Rig.boot(lab(), disks, ['a', 'b', 'c'], NEEDS);
});

describe('during a rebuild', () => {
  it.for(['disk', 'core'])('a write goes to every leg, and the end raises an event: %s log', async (type) => {
    const table = rig.table('a', 'b');
    await beginSlowCopy(type === 'disk' ? table : table.replace(/4 LVM-m disk \S+/, '3 core core'));
    await write(9);
    expect(disks.b.read(9 * MIB, MIB / 2).equals(disks.a.read(9 * MIB, MIB / 2))).toBe(true);
    expect(await log()).toMatchObject({ inSyncCount: 3, recovering: 2 });
    await rig.singled.set({ resyncRateMax: 0 });
    await rig.machine.run('dmsetup wait --noflush m 0', { timeoutMs: SLOW.timeout });
    expect(await rig.look()).toBe('a b in sync');
    await rig.machine.dmRemove('m');
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('with direct reads no write waits for a copy, and writers that never pause let the rebuild end', async () => {
    disks.b.randomize(2);
    await rig.singled.set({ resyncRateMax: 1 });
    const legsAndLog = `--leg /dev/mapper/a /dev/mapper/b --log ${rig.machine.device('log')}`;
    await rig.ctl(`mirror create m --direct-reads --sync sync --force ${legsAndLog}`);
    await readsFrom(rig, 'a');
    await expect.poll(async () => (await log())?.inSyncCount, SLOW).toBeGreaterThan(1);
    const copied = (await log())?.inSyncCount;
    await write(9);
    expect(disks.b.read(9 * MIB, 4096).equals(disks.a.read(9 * MIB, 4096))).toBe(true);
    expect((await log())?.inSyncCount).toBe(copied);
    // Their writes overlap on a slow leg, so the kernel never clears that region.
    const a = rig.machine.device('a');
    await rig.machine.run(`dmsetup load a --table "0 ${rig.sectors} delay ${a} 0 0 ${a} 0 100" && dmsetup resume a
      for i in 0 1 2 3; do sleep 0.02; (while [ ! -e /run/stop ]; do dd if=/dev/urandom of=/dev/mapper/m bs=4k count=16 seek=$((3072 + 16 * i)) oflag=direct; done; touch /run/stopped$i) >/dev/null 2>&1 & done`);
    await rig.singled.set({ resyncRateMax: 0 });
    await expect.poll(async () => (await log())?.inSyncCount, SLOW).toBe(32);
    await rig.machine.run(
      'touch /run/stop; for i in 0 1 2 3; do until [ -e /run/stopped$i ]; do sleep 0.1; done; done',
    );
    await rig.ctl('mirror remove m');
    await rig.heal('a');
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('the next daemon writes nothing to the legs of a mirror that was removed meanwhile', async () => {
    await beginSlowCopy();
    await rig.singled.stop('SIGKILL');
    await rig.machine.dmRemove('m');
    const before = disks.b.read();
    await restart();
    // The same daemon copies another mirror from end to end meanwhile.
    await rig.machine.dmCreate('n', rig.table('a', 'c').replace(/4 LVM-m disk \S+/, '3 other core'));
    await rig.machine.waitInSync('n');
    await rig.machine.dmRemove('n');
    expect(disks.b.read().equals(before)).toBe(true);
    await rig.singled.stop();
    await rig.machine.run('rm -r /run/dmlog/state');
    await restart();
  });

  it('the next daemon goes on with the copy of an idle mirror', async () => {
    await beginSlowCopy();
    await rig.singled.stop('SIGKILL');
    await restart();
    await expect.poll(legs, SLOW).toEqual(['a complete', 'b complete']);
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });
});

describe('after a power cut', () => {
  it('every leg is complete, and the first may die during the resync', async () => {
    await cutPowerAfterWrites(1, 5, 9, 13);
    await rig.singled.set({ resyncRateMax: 1 });
    await rig.machine.dmCreate('m', rig.table('a', 'b'));
    await expect.poll(async () => (await log())?.recovering, SLOW).toBe(10);
    expect(await legs()).toEqual(['a complete', 'b complete']);
    await rig.kill('a');
    await write(9);
    await rig.becomes(/^b m-missing/);
    expect(legsEqual(await rig.readBack(), disks.b)).toBe(true);
    await rig.singled.set({ resyncRateMax: 0 });
    await rig.heal('a');
    await expect.poll(legs, SLOW).toEqual(['b complete', 'a complete']);
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('a dirty region is taken from the second leg where the first cannot read it', async () => {
    await cutPowerAfterWrites(3);
    await spoil('a', 3 * 2048 + 100);
    await rig.machine.dmCreate('m', rig.table('a', 'b'));
    await rig.becomes('a b in sync');
    expect(await rig.canRead('a')).toBe(true);
    expect(legsEqual(disks.a, disks.b)).toBe(true);
    expect(rig.singled.lines().filter(({ leg }) => leg === 'a')).toMatchObject([
      { level: 'warn', msg: expect.stringMatching(/^leg a could not read .* rewritten from b/) },
    ]);
    expect([await repaired('a'), await repaired('b')]).toEqual([1024, 0]);
  });
});

it('a new leg is built from two legs that each have a bad sector, and both are mended', async () => {
  const data = disks.a.read();
  disks.c.randomize(3);
  await spoil('a', 7 * 2048 + 8);
  await spoil('b', 7 * 2048 + 900);
  await rig.ctl('leg add m /dev/mapper/c --force');
  await rig.becomes('a c b in sync');
  expect([await rig.canRead('a'), await rig.canRead('b')]).toEqual([true, true]);
  expect(disks.c.read().equals(data)).toBe(true);
  expect([disks.a, disks.b].map((leg) => legsEqual(leg, disks.c))).toEqual([true, true]);
});

describe('leg replace', () => {
  const whole = (...names: string[]) =>
    expect.poll(legs, SLOW).toEqual(names.map((name) => `${name} complete`));

  it('takes from the old leg what the other cannot read', async () => {
    await rig.ctl('leg remove m /dev/mapper/c');
    await whole('a', 'b');
    disks.c.randomize(4);
    const data = disks.a.read();
    await spoil('a', 11 * 2048);
    expect((await rig.ctl('leg replace m /dev/mapper/b /dev/mapper/c --force')).stdout).toContain(
      '/dev/mapper/b stays',
    );
    await rig.becomes('a c in sync');
    expect(disks.c.read().equals(data)).toBe(true);
  });

  it('ends well if the old leg dies meanwhile', async () => {
    await whole('a', 'c');
    await rig.singled.set({ resyncRateMax: 1 });
    const command = await rig.machine.start(
      `${DMLOGCTL} leg replace m /dev/mapper/c /dev/mapper/b --force --timeout 240`,
    );
    await expect.poll(legs, SLOW).toContain('b copying');
    await rig.kill('c');
    await write(1);
    await rig.singled.set({ resyncRateMax: 0 });
    expect(await command.exited, command.output()).toBe(0);
    await rig.becomes('a b in sync');
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('keeps the old leg if the other has died unnoticed', async () => {
    await whole('a', 'b');
    await rig.ctl('flush m');
    await rig.kill('a');
    const { stderr } = await rig.ctl('leg replace m /dev/mapper/b /dev/mapper/c --force --no-wait', false);
    expect(stderr).toContain('/dev/mapper/a cannot be read');
    await rig.heal('a');
    expect(await rig.look()).toBe('a b in sync');
  });
});

it('a scrub goes on where it was stopped, and rewrites the bad sectors of each leg', async () => {
  const data = disks.a.read();
  // Its first MiB takes no time, and the second one a quarter of an hour.
  await rig.machine.run(`for seconds in 3 10 30 100; do
      timeout -s INT $seconds ${DMLOGCTL} scrub m --rate 1K
      ! grep -qs '"sector":[1-9]' /var/lib/dmlog/scrub/* || break
    done`);
  await spoil('a', 9 * 2048);
  await spoil('b', 12 * 2048 + 8);
  const [a, b] = [await repaired('a'), await repaired('b')];
  const { stdout } = await rig.ctl('scrub m --rate max');
  expect([await repaired('a'), await repaired('b')]).toEqual([a + 1024, b + 1024]);
  expect(stdout).toMatch(
    /^m: resumes at 6 %.*\nm: unreadable sectors in 2 of its regions.*\nm: all legs are equal\n$/,
  );
  expect([await rig.canRead('a'), await rig.canRead('b')]).toEqual([true, true]);
  expect([disks.a, disks.b].map((leg) => leg.read().equals(data))).toEqual([true, true]);
  expect((await rig.machine.run('ls /var/lib/dmlog/scrub')).stdout).toBe('');
});

describe('a sector that no complete leg has', () => {
  /** The daemon prefers this place for a directory, if it finds that name there. */
  const STATE = '/etc/dmlog/state';
  const REWRITE = 'dd if=/dev/urandom of=/dev/mapper/m bs=4k count=1 seek=625 oflag=direct conv=fsync';
  const lost = async () => ((await rig.singled.status()) as DaemonStatus).logs[0]?.lostBlocks;

  async function rebuild(): Promise<void> {
    await rig.machine.dmRemove('m');
    await spoil('a', 5000);
    disks.b.randomize(6);
    await rig.machine.dmCreate('m', rig.table('a', 'b').replace(/4 (LVM-m disk \S+ 1024)/, '5 $1 sync'));
  }

  it('stops a rebuild if it cannot be recorded, and the mirror works on', async () => {
    await rig.machine.run(`mkdir -p ${STATE} && touch ${STATE}/lost`);
    await rebuild();
    const { code, stderr } = await rig.ctl('wait m', false);
    expect([code, stderr]).toEqual([
      75,
      expect.stringContaining('no complete leg can read sectors 5000 to 5007'),
    ]);
    await rig.machine.run(`set -e
      dd if=/dev/mapper/m of=/dev/null bs=1M skip=3 iflag=direct
      ${REWRITE}
      rm ${STATE}/lost`);
    await rig.ctl('recover m');
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('is skipped by a rebuild, and is named by each daemon until it is written', async () => {
    await rebuild();
    expect((await rig.ctl('wait m')).stdout).toMatch(
      /has lost sectors 5000 to 5007.*\nall regions are in sync/,
    );
    expect(regionsThatDiffer(disks.a, disks.b, 4096, 4096)).toEqual([625]);
    await rig.singled.stop('SIGKILL');
    await restart();
    const doctor = await rig.ctl('doctor', false);
    expect([doctor.code, doctor.stdout]).toEqual([1, expect.stringContaining('lost sectors 5000 to 5007')]);
    await rig.machine.run(REWRITE);
    await expect.poll(lost, SLOW).toBeUndefined();
    expect(legsEqual(disks.a, disks.b)).toBe(true);
    expect((await rig.machine.run('ls /var/lib/dmlog/lost')).stdout).toBe('');
  });

  it('reads as what the new leg held, and is named until the operator has checked it', async () => {
    await rebuild();
    await rig.ctl('wait m');
    const held = disks.b.read(625 * 4096, 4096);
    const read = 'dd if=/dev/mapper/m bs=4k count=1 skip=625 iflag=direct status=none | base64 -w0';
    expect(Buffer.from((await rig.machine.run(read)).stdout, 'base64').equals(held)).toBe(true);
    // The leg that failed this read is not repaired from the new one.
    const repairs = async () => ((await rig.singled.status()) as DaemonStatus).logs[0]?.repairs;
    await expect.poll(repairs, SLOW).toMatchObject([{ leg: 'a', lostSectors: 8 }]);
    expect(await rig.canRead('a')).toBe(false);
    expect(await lost()).toEqual([{ sector: 5000, sectors: 8 }]);
    expect((await rig.ctl('recover m --forget-lost')).stdout).toContain('no longer reported');
    expect(await lost()).toBeUndefined();
    await rig.machine.run(REWRITE);
    await rig.becomes('b a in sync');
  });
});

it('during a rebuild from two legs the first may die, and no read or write fails', async () => {
  await rig.heal('c');
  disks.c.randomize(5);
  const data = disks.a.read();
  await rig.singled.set({ resyncRateMax: 1 });
  await rig.machine.run(`dmsetup load m --table "${rig.table('a', 'b', 'c')}" && dmsetup resume m`);
  await expect.poll(legs, SLOW).toEqual(['a complete', 'b complete', 'c copying']);
  await rig.kill('a');
  const tail = `dd if=/dev/mapper/m of=${rig.machine.device('copy')} bs=1M skip=12 iflag=direct oflag=direct`;
  await rig.machine.run(tail);
  expect(disks.copy?.read(0, 4 * MIB).equals(data.subarray(12 * MIB))).toBe(true);
  await write(9);
  await rig.singled.set({ resyncRateMax: 0 });
  await rig.becomes('b c in sync');
  expect(disks.c.read(0, 9 * MIB).equals(data.subarray(0, 9 * MIB))).toBe(true);
  expect(legsEqual(disks.b, disks.c)).toBe(true);
});
