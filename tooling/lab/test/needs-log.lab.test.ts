/** @module-tag long */

import { beforeAll, describe, expect, it } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { lostWrites, type Writer } from './block-writer.js';
import { output, put } from './direct-rig.js';
import { type Disks, DMLOGCTL, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** A bare mirror that moves between machines, which share only its disks. Each test builds on the last. */
const lab = useLab({ isSequence: true });
const NEEDS = { modules: ['dm-flakey'] };
const NO_MARK_AHEAD = ['--mark-ahead-bytes', '0'];
/** The verified writes stay below this. The blocks above lie in clean regions. */
const WRITTEN = 1 << 20;
const writers: Writer[] = [];
let disks: Disks;
let rig: Rig;

const declare = (needsLog: boolean) =>
  rig.declare(`legs = ["/dev/mapper/a", "/dev/mapper/b"]\nlog = "/dev/mapper/log"\nregionSize = "64K"
    atBoot = false\nwaitSeconds = 0\nneedsLog = ${needsLog}\n`);
const textOn = (leg: 'a' | 'b', block: number): string => String(disks[leg].read(block * 4096, 4));
const logFails = () =>
  expect.poll(() => rig.agent('monitor'), SLOW).toMatch(/^1 m: .*writes are held or fail/);

/** Starts a write that needs the failed log device. Returns when the agent reports that. */
async function heldWrite(block: number) {
  await rig.fail('log');
  const write = await rig.machine.start(put(block, 'held'));
  await logFails();
  return write;
}

beforeAll(async () => {
  disks = { a: disk('4M'), b: disk('4M'), c: disk('1M'), log: disk('1M'), log2: disk('1M') };
  rig = await Rig.boot(lab(), disks, ['a', 'b', 'log'], NEEDS, NO_MARK_AHEAD);
  await rig.machine.run('mkdir -p /etc/dmlog/mirrors.d');
});

describe('a mirror with needsLog', () => {
  it('gets that setting while it is up, and is then accepted by the resource agent', async () => {
    await declare(false);
    await rig.ctl('up m');
    await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
    await declare(true);
    expect((await rig.ctl('doctor', false)).stdout).toContain('needsLog is false, and true is declared');
    expect((await rig.ctl('adjust m')).stdout).toBe('m: it waits for a failed log device\n');
    expect(await output(rig, 'dmsetup table m')).toContain(' 128 needs_log 2 ');
    await rig.ctl('mirror handover m');
    expect(await output(rig, 'dmsetup table m')).toMatch(/ mirror disk 2 \S+ 128 2 /);
    await rig.ctl('mirror remove m');
    expect(await rig.agent('start')).toBe('0 ');
    await rig.becomes('a b in sync');
  });

  it('holds a write while its log device fails, and goes on by itself afterwards', async () => {
    const write = await heldWrite(400);
    expect([textOn('a', 400), textOn('b', 400)]).not.toContain('held');
    await rig.heal('log');
    await write.exited;
    expect([textOn('a', 400), textOn('b', 400)]).toEqual(['held', 'held']);
    await expect.poll(() => rig.agent('monitor'), SLOW).toBe('0 ');
    await rig.logBecomes('disk');
  });

  it('begins no table on a log device that it cannot read', async () => {
    await rig.machine.run('dmsetup suspend m; dmsetup table m | dmsetup load m');
    await rig.fail('log');
    const reload = await rig.machine.start('dmsetup resume m');
    const failing = async () => (await rig.singled.status()).logs.map(({ deviceStatus }) => deviceStatus);
    await expect.poll(failing, SLOW).toContain('D');
    await rig.heal('log');
    await reload.exited;
    await output(rig, put(500, 'next'));
    expect([textOn('a', 500), textOn('b', 500)]).toEqual(['next', 'next']);
    expect(rig.singled.lines().findLast(({ msg }) => msg === 'log resumed from its image')).toMatchObject({
      inSync: 64,
    });
  });

  it('goes on without a dead leg', async () => {
    const writer = await rig.write(writers, WRITTEN);
    await rig.kill('a');
    await rig.becomes('b m-missing');
    await writer.more(100);
    await writer.end();
    expect(await rig.agent('monitor')).toMatch(/^190 m: leg missing/);
  });

  it('writes its only leg no further than the log device knows, across a restart of the daemon too', async () => {
    const write = await heldWrite(600);
    await rig.singled.stop('SIGKILL');
    rig.singled = await startSingled(rig.machine, { args: ['--log-level', 'info', ...NO_MARK_AHEAD] });
    await expect.poll(() => rig.errors().join(), SLOW).toContain('I/O waits until the device works again');
    expect(textOn('b', 600)).not.toBe('held');
    await rig.heal('log');
    await write.exited;
    expect(textOn('b', 600)).toBe('held');
    await heldWrite(700);
    await rig.machine.powerCut();
    expect(textOn('b', 700)).not.toBe('held');
  });

  it('starts on another machine only with its log device, and gives the stale leg what it missed', async () => {
    rig = await Rig.boot(lab(), disks, ['a', 'b'], NEEDS, NO_MARK_AHEAD);
    await rig.machine.run('mkdir -p /etc/dmlog/mirrors.d');
    await declare(true);
    const refused = await rig.machine.run(`${DMLOGCTL} up m --force`, { check: false });
    expect(refused.stderr).toContain('m was not started: it needs its log, and /dev/mapper/log is missing');
    await rig.plug('log');
    expect(await rig.agent('start')).toMatch(/^0 /);
    await rig.becomes('b a in sync');
    expect(await rig.agent('stop')).toBe('0 ');
    expect(lostWrites(disks.a, writers)).toEqual([]);
    expect(textOn('a', 600)).toBe('held');
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('goes on without one of two log devices, and waits for the last', async () => {
    await rig.plug('log2');
    await rig.ctl('up m');
    await rig.ctl('mirror log m /dev/mapper/log2 --add');
    await rig.logsBecome('log:current log2:current');
    expect(await rig.agent('validate-all')).toBe('0 ');
    await rig.fail('log2');
    await output(rig, put(800, 'done'));
    await rig.logsBecome('log:current log2:missing');
    const write = await heldWrite(900);
    await rig.heal('log');
    await write.exited;
    await rig.heal('log2');
    await rig.logsBecome('log:current log2:current');
    expect([textOn('a', 800), textOn('a', 900), textOn('b', 900)]).toEqual(['done', 'held', 'held']);
    expect(await output(rig, 'dmsetup table m')).toContain(' needs_log log_copies 2 ');
  });
});
