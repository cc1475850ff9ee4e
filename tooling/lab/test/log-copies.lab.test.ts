import { expect, it, onTestFailed } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { installReleased, RELEASES } from '../src/released.js';
import { startSingled } from '../src/singled.js';
import { lostWrites, type Writer } from './block-writer.js';
import { becomesHot } from './direct-rig.js';
import { DMLOGCTL, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** A bare mirror has its log on two devices, which die under verified writes. */
const lab = useLab();
/** Of 3 MiB, in 48 regions. */
const WRITTEN = 1 << 20;
const DECLARATION = `legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
size = "3M"
regionSize = "64K"
spareLogs = ["/dev/mapper/log3"]
spareAfterSeconds = 0
waitSeconds = 0
`;
const NEEDS = { modules: ['dm-delay', 'dm-flakey'] };
const NO_MARK_AHEAD = ['--mark-ahead-bytes', '0'];
const ARGS = ['--log-level', 'info', ...NO_MARK_AHEAD];

const declared = async ({ machine }: Rig) => (await machine.run('cat /etc/dmlog/mirrors.d/m.toml')).stdout;
const resumed = ({ singled }: Rig) =>
  singled.lines().findLast(({ msg }) => msg === 'log resumed from its image') as { inSync?: number };

it('a dead log device costs nothing, and its outdated copy is never trusted', async () => {
  const [a, b] = [disk('4M'), disk('4M')];
  const disks = {
    a,
    b,
    c: disk('1M'),
    log: disk('1M'),
    log2: disk('3M'),
    log3: disk('1M'),
    system: disk('4M'),
  };
  a.write(2 << 20, Buffer.from('data that stays'));
  const writers: Writer[] = [];
  let rig = await Rig.boot(lab(), disks, ['a', 'b', 'log', 'log2'], NEEDS, NO_MARK_AHEAD);
  onTestFailed(() => console.log(rig.singled.process.output().slice(-8000)));
  await rig.machine.run('echo one >/etc/machine-id');
  await rig.declare(DECLARATION);
  await rig.ctl('up m');
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);

  expect((await rig.ctl('mirror log m /dev/mapper/b --add', false)).stderr).toContain('are the same device');
  const early = await rig.write(writers, WRITTEN);
  await rig.ctl('mirror log m /dev/mapper/log2 --add');
  await early.end();
  await rig.logsBecome('log:current log2:current');
  expect(resumed(rig)).toMatchObject({ inSync: 48 });
  expect(await declared(rig)).toMatch(/^logs = \[\s+"\S+log",\s+"\S+log2",\s+]/m);
  await rig.singled.stop('SIGKILL');
  rig.singled = await startSingled(rig.machine, { args: ARGS });
  const watch = await rig.machine.start(`${DMLOGCTL} watch`);
  await watch.waitFor('present', SLOW.timeout);

  // The first log device dies, then a leg. Only the second log device knows of that.
  const busy = await rig.write(writers, WRITTEN);
  await rig.fail('log');
  await busy.more(100);
  await busy.end();
  await rig.logsBecome('log:missing log2:current');
  await watch.waitFor('log-copy-missing', SLOW.timeout);
  expect((await rig.ctl('doctor', false)).stdout).toMatch(/has had no copy of its log on log device log/);
  const writer = await rig.write(writers, WRITTEN);
  await rig.kill('a');
  await rig.becomes('b m-missing');
  await writer.more(100);
  await rig.logBecomes('disk');
  expect(rig.errors()).toEqual([expect.stringMatching(/^LEG a IS DEAD/)]);
  await rig.machine.powerCut();

  // With this checksum the kernel finds partitions on the disk, and one of them shows its copy.
  const sum = disks.log2.read(0, 511).reduce((all, byte) => all + byte, 0x2a);
  disks.log2.write(511, Buffer.from([sum & 0xff]));
  // The outdated copy calls both legs complete.
  rig = await Rig.boot(lab(), disks, ['log2', 'log', 'a', 'b'], NEEDS);
  expect((await rig.machine.run('cat /sys/block/*/*/start')).stdout).toMatch(/^0$/m);
  await rig.fail('log2');
  await rig.machine.run('echo one >/etc/machine-id');
  expect((await rig.ctl('up m', false)).stderr).toContain('have an outdated copy of its log');
  const byHand = 'mirror create x --leg /dev/mapper/a /dev/mapper/b --log /dev/mapper/log';
  expect((await rig.ctl(byHand, false)).stderr).toContain('one of several copies');
  const table = `0 6144 mirror userspace 4 x disk /dev/mapper/log 128 2 /dev/mapper/a 0 /dev/mapper/b 0`;
  const create = () => rig.machine.run(`dmsetup create x --table "${table}"`, { check: false });
  expect((await create()).code).not.toBe(0);
  for (const release of RELEASES) {
    await rig.singled.stop('SIGTERM');
    const { path } = await installReleased(rig.machine, 'singled', release);
    rig.singled = await startSingled(rig.machine, { path });
    expect((await create()).code).not.toBe(0);
    expect(rig.singled.process.output()).toContain('format version 1000');
  }
  await rig.heal('log2');
  expect((await rig.ctl('up m', false)).code).not.toBe(0);
  expect(rig.singled.process.output()).toContain('log_copies');
  await rig.singled.stop('SIGTERM');
  rig.singled = await startSingled(rig.machine, { args: ARGS });
  await rig.ctl('up m');
  expect(resumed(rig).inSync).toBeGreaterThanOrEqual(32);
  await rig.becomes('b a in sync');
  await rig.logsBecome('log:current log2:current');
  expect(lostWrites(a, writers)).toEqual([]);

  // The other one dies while the mirror is down, and a spare takes its place. The mirror grows, and gets
  // direct writes.
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  await rig.ctl('down m');
  await rig.fail('log2');
  await rig.ctl('up m');
  expect(resumed(rig)).toMatchObject({ inSync: 48 });
  await rig.plug('log3');
  const monitor = await rig.machine.start(`${DMLOGCTL} monitor`);
  await rig.logsBecome('log:current log3:current');
  await expect
    .poll(() => declared(rig), SLOW)
    .toMatch(/logs = \[\s+"\S+log",\s+"\S+log3",\s+].*spareLogs = \[]/s);
  await rig.declare((await declared(rig)).replace('3M', '4M'));
  await rig.ctl('adjust m');
  expect(resumed(rig)).toMatchObject({ inSync: 48, regions: 64 });
  await rig.becomes('a b in sync');
  await rig.declare(`directWrites = true\n${await declared(rig)}`);
  await rig.ctl('adjust m');
  const hot = await rig.write(writers, WRITTEN);
  await becomesHot(rig);
  await hot.end();
  await rig.ctl('flush');

  // Without any log device it goes on as a mirror with one does, and gets both back.
  await rig.fail('log');
  await rig.fail('log3');
  await rig.machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=64k seek=40 count=1 oflag=direct');
  await rig.logBecomes('core');
  await rig.heal('log3');
  await rig.logBecomes('disk');
  await rig.heal('log');
  await rig.logsBecome('log3:current log:current');
  monitor.kill('SIGKILL');
  await rig.ctl('mirror log m /dev/mapper/log --remove');
  await rig.logsBecome('log3:current');
  expect((await rig.ctl('mirror log m /dev/mapper/log3 --remove', false)).stderr).toContain(
    'no other device',
  );
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  await rig.ctl('down m');
  await rig.ctl('up m');
  expect(resumed(rig)).toMatchObject({ inSync: 64 });
  console.log(`the slowest write took ${Math.max(early.slowestMs, busy.slowestMs)} ms`);
  await rig.machine.powerCut();
  expect(lostWrites(b, writers)).toEqual([]);
  expect(legsEqual(a, b)).toBe(true);
});
