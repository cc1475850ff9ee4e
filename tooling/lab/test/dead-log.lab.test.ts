import { expect, it } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { lostWrites, type Writer } from './block-writer.js';
import { DMLOGCTL, Rig, SLOW, writeBlock } from './legs-rig.js';
import { useLab } from './support.js';

/** A log device dies under verified writes, and comes back with a log that is wrong by then. */
const lab = useLab();
const LEG = '4M';
const DECLARATION = `legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
spares = ["/dev/mapper/c"]
spareLogs = ["/dev/mapper/log2"]
spareAfterSeconds = 0
waitSeconds = 0
`;

/** Makes the mirror as a script would: with the first log device, and a new uuid. */
function createByHand(rig: Rig, ...legs: string[]) {
  const table = rig.table(...legs).replace(/LVM-m disk \S+/, `${legs.join('')} disk /dev/mapper/log`);
  return rig.machine.run(`dmsetup create m --table "${table}"`, { check: false });
}

it('a mirror goes on without its log device, never believes the outdated log, and takes spares', async () => {
  const [a, b, c] = [disk(LEG), disk(LEG), disk(LEG)];
  const disks = { a, b, c, log: disk('1M'), log2: disk('1M'), system: disk('4M') };
  c.randomize(1);
  const writers: Writer[] = [];

  const first = await Rig.boot(lab(), disks, ['a', 'b', 'log']);
  await first.declare(DECLARATION);
  await createByHand(first, 'b', 'a');
  await expect.poll(() => first.isWhole(), SLOW).toBe(true);
  // The suspend writes all clears.
  await first.machine.run('dmsetup suspend m && dmsetup resume m');
  // The log device says that all is clean, and that both legs are complete.
  await first.kill('log');
  const writer = await first.write(writers);
  await first.logBecomes('core');
  await first.kill('a');
  await first.becomes('b m-missing');
  await writer.more(100);
  expect(first.errors()).toEqual([
    expect.stringMatching(/^LOG DEVICE .* IS GIVEN UP: m goes on.*After a power cut/),
    expect.stringMatching(/^LEG a IS DEAD/),
  ]);
  await first.machine.powerCut();

  const rig = await Rig.boot(lab(), disks, ['log', 'a', 'b', 'c', 'log2']);
  await createByHand(rig, 'a', 'b');
  await rig.isRecreatedWith('b a in sync');
  expect(lostWrites(a, writers)).toEqual([]);

  // One disk that holds the log and a leg.
  const monitor = await rig.machine.start(`${DMLOGCTL} monitor`);
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  const last = await rig.write(writers);
  await rig.kill('log');
  await rig.kill('b');
  await monitor.waitFor('gets a full resync', SLOW.timeout);
  await rig.becomes('a c in sync');
  await rig.logBecomes('disk');
  await last.more(20);
  await last.end();
  const declared = async () => (await rig.machine.run('cat /etc/dmlog/mirrors.d/m.toml')).stdout;
  await expect.poll(declared, SLOW).toMatch(/\/a",.*\/c",.*log = "\S+log2"\nspares = \[]\nspareLogs = \[]/s);
  console.log(`the slowest write took ${Math.max(writer.slowestMs, last.slowestMs)} ms`);

  // That disk works again, and its log calls its leg complete.
  await rig.machine.run('dmsetup remove --retry m');
  await rig.heal('log');
  await rig.heal('b');
  await createByHand(rig, 'b', 'a');
  await rig.becomes('-');
  await expect
    .poll(() => rig.errors().at(-1))
    .toMatch(/^MIRROR m IS NOT STARTED.*the log device is outdated/);

  // A log device that dies while the mirror is down, and that the monitor finds again.
  await rig.kill('log2');
  await rig.ctl('up m --force');
  await rig.logBecomes('core');
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  await rig.heal('log2');
  await rig.logBecomes('disk');
  const resumed = rig.singled.lines().findLast(({ msg }) => msg === 'log resumed from its image');
  expect(resumed).toMatchObject({ inSync: 8, regions: 8 });
  await rig.machine.powerCut();
  expect(lostWrites(c, writers)).toEqual([]);
  expect(legsEqual(a, c)).toBe(true);
});

it('a daemon that starts beside a dead log device still knows which leg is stale', async () => {
  const [a, b] = [disk(LEG), disk(LEG)];
  const disks = { a, b, c: disk('1M'), log: disk('1M'), system: disk('4M') };
  const writers: Writer[] = [];

  const first = await Rig.boot(lab(), disks, ['a', 'b', 'log']);
  await first.declare(DECLARATION);
  await first.ctl('up m');
  await expect.poll(() => first.isWhole(), SLOW).toBe(true);
  await first.kill('a');
  await first.machine.run(writeBlock());
  await first.becomes('b m-missing');
  await first.singled.stop('SIGKILL');
  await first.kill('log');
  first.singled = await startSingled(first.machine, { args: ['--log-level', 'info'] });
  await first.logBecomes('core');
  await (await first.write(writers)).end();
  await first.machine.powerCut();

  const rig = await Rig.boot(lab(), disks, ['a', 'b', 'log']);
  await rig.ctl('up m');
  await rig.becomes('b a in sync');
  expect(lostWrites(a, writers)).toEqual([]);
  await rig.machine.powerCut();
});
