import { expect, it, onTestFailed } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { installReleased, RELEASES_WITH_LEGS } from '../src/released.js';
import { startSingled } from '../src/singled.js';
import { lostWrites, type Writer } from './block-writer.js';
import { Rig, SLOW } from './legs-rig.js';
import { Succession } from './succession.js';
import { useLab } from './support.js';

/** singled of a release drops a dead leg. Today's takes its place under load, and takes the leg back. */
const lab = useLab();
/** Only the first half of the mirror is written. */
const HALF_BYTES = 2 << 20;
/** A block as after a discard. Other data in a clean region would show a disk to be no leg of the mirror. */
const WITNESS = Buffer.alloc(4096);
const CASES = RELEASES_WITH_LEGS.flatMap((release) => ['disk', 'core'].map((type) => ({ release, type })));

it.each(CASES)('$release hands over a $type log while a leg is missing', async ({ release, type }) => {
  const disks = { a: disk('4M'), b: disk('4M'), c: disk('4M'), log: disk('1M') };
  disks.a.randomize(1);
  const writers: Writer[] = [];
  const rig = await Rig.boot(lab(), disks, ['a', 'b']);
  const { machine } = rig;
  await rig.singled.stop();
  const installed = await installReleased(machine, 'singled', release);
  const args = ['--log-level', 'info', '--mark-ahead-bytes', '0'];
  rig.singled = await startSingled(machine, { path: installed.path, args });
  onTestFailed(() => console.log(rig.singled.process.output()));

  // Today's dmlogctl works with the release's daemon.
  const log = type === 'disk' ? `--log ${machine.device('log')}` : '';
  await rig.ctl(`mirror create m --leg /dev/mapper/a /dev/mapper/b ${log} --region-size 64K`);
  await rig.becomes('a b in sync');
  await rig.ctl('flush');
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  const writer = await rig.write(writers, HALF_BYTES);
  await rig.kill('a');
  await rig.becomes(/^b m-missing/);
  expect((await rig.ctl('status --no-rate')).stdout).toContain('has been running without a');
  await writer.more(20);
  const legs = async () => (await rig.singled.status()).logs.map((one) => one.legs);
  const before = await legs();
  expect(before).toMatchObject([[{ state: 'complete' }, { name: 'a', state: 'missing' }]]);

  await installed.upgrade();
  const succession = new Succession(machine, rig.singled);
  await succession.next();
  expect(succession.said('log found again as it was')).toHaveLength(1);
  await expect.poll(legs, SLOW).toMatchObject(before);
  await writer.more(20);

  disks.a.write(HALF_BYTES, WITNESS);
  await rig.heal('a');
  await rig.becomes('b a in sync');
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  await writer.more(20);
  await writer.end();
  expect(await machine.dmesg()).not.toMatch(/timed out|Userspace log server not found/);
  await machine.powerCut();
  if (type === 'disk') {
    // Only the regions that the leg had missed were copied.
    expect(disks.a.read(HALF_BYTES, WITNESS.length)).toEqual(WITNESS);
    disks.a.write(HALF_BYTES, disks.b.read(HALF_BYTES, WITNESS.length));
  }
  expect(lostWrites(disks.a, writers)).toEqual([]);
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});
