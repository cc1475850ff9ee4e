/** @module-tag long */

import { expect, it, onTestFinished } from 'vitest';
import { newDisks, PLUGGED } from './command-rounds.js';
import { breakOff, get, output, put } from './direct-rig.js';
import { Rig, writeBlock } from './legs-rig.js';
import { useLab } from './support.js';

/** A command is killed after one of its calls of dmsetup. No write is lost, and the same command goes on. */
const lab = useLab();

const DECLARATION = '/etc/dmlog/mirrors.d/m.toml';
const BLOCK = 100;
const path = (name: string): string => `/dev/mapper/${name}`;
const LOG = `log = "${path('log')}"\n`;
const CONVERT = `convert m ${path('c')} ${path('d')}`;

async function boot(): Promise<Rig> {
  const rig = await Rig.boot(lab(), newDisks(false), PLUGGED, { modules: ['dm-delay', 'dm-flakey'] });
  onTestFinished(() => rig.machine.powerCut());
  await rig.machine.run('mkdir -p /etc/dmlog/mirrors.d; echo one >/etc/machine-id');
  return rig;
}

async function startBare(legs: string, log = LOG): Promise<Rig> {
  const rig = await boot();
  await rig.declare(`legs = ${JSON.stringify([...legs].map(path))}\n${log}size = "4M"\n`);
  await rig.ctl('up m');
  await rig.becomes(/in sync/);
  await rig.machine.run(put(BLOCK, 'first'));
  return rig;
}

async function kill(rig: Rig, command: string, count: number): Promise<void> {
  expect(await breakOff(rig, command, count)).toBe(true);
}

/** No device is suspended or has an inactive table, and a write outlasts a restart of the mirror. */
async function isSound(rig: Rig): Promise<void> {
  expect(await output(rig, 'dmsetup info -c --noheadings -o attr | sort -u')).toBe('L--w');
  await keepsWrite(rig);
}

async function keepsWrite(rig: Rig): Promise<void> {
  await rig.machine.run(put(BLOCK, 'second'));
  await rig.ctl('down m');
  await rig.ctl('up m --wait 1');
  expect(await output(rig, get(BLOCK))).toBe('second');
}

it.each([
  ['ab', `leg replace m ${path('a')} ${path('c')} --no-wait`],
  ['abc', `leg remove m ${path('a')}`],
])('a core log does not start from the leg that has left %s by %s', async (legs, command) => {
  const rig = await startBare(legs, '');
  await kill(rig, command, 2);
  await rig.becomes('b c in sync');
  await keepsWrite(rig);
});

it('a change of legs goes on after its table was loaded', async () => {
  const rig = await startBare('ab');
  await kill(rig, `leg add m ${path('c')}`, 1);
  await rig.ctl(`leg add m ${path('c')}`);
  await rig.machine.run(`sed -i s,${path('b')},${path('d')}, ${DECLARATION}`);
  await kill(rig, 'adjust m', 1);
  await rig.ctl('adjust m');
  await rig.becomes('a d c in sync');
  await isSound(rig);
});

it('a replacement goes on after the table without the old leg was loaded', async () => {
  const rig = await startBare('ab');
  const replace = `leg replace m ${path('a')} ${path('c')} --timeout 60`;
  await kill(rig, replace, 3);
  for (const command of ['wait m --timeout 5', 'recover m --timeout 5', replace]) await rig.ctl(command);
  await rig.becomes('c b in sync');
  await isSound(rig);
});

it("an operator's inactive table stays", async () => {
  const rig = await startBare('ab');
  await rig.machine.run(
    `dmsetup table m | sed "s/ $(stat -Lc %Hr:%Lr ${path('b')}) / $(stat -Lc %Hr:%Lr ${path('d')}) /" | dmsetup load m`,
  );
  const { code, stderr } = await rig.ctl(`leg add m ${path('c')}`, false);
  expect(`${code} ${stderr}`).toMatch(/^75 .*has an inactive table/);
});

it('the replacement of a log device goes on after its table was loaded', async () => {
  const rig = await startBare('ab');
  await rig.fail('log');
  await rig.machine.run(writeBlock());
  await rig.logBecomes('core');
  await kill(rig, `mirror log m ${path('d')}`, 1);
  await rig.ctl(`mirror log m ${path('d')}`);
  await rig.logBecomes('disk');
  await isSound(rig);
});

it.each([1, 2])('a second log device is added after a kill at step %i', async (count) => {
  const rig = await startBare('ab');
  await kill(rig, `mirror log m ${path('d')} --add`, count);
  await rig.ctl(`mirror log m ${path('d')} --add`);
  await rig.logsBecome('log:current d:current');
  await isSound(rig);
});

it.each([
  [1, 'the load of the new legs', ['']],
  [3, 'the anchor', ['adjust m', ' --force']],
  [4, 'the suspend', ['adjust m', ' --force']],
  [5, 'the load of the labelled table', ['']],
  [6, 'its resume', ['']],
  [10, 'half of the direct paths', ['']],
])('convert goes on after a kill at step %i, %s', async (count, _, next) => {
  const rig = await startBare('ab');
  await kill(rig, CONVERT, count);
  for (const command of next.slice(0, -1)) await rig.ctl(command);
  expect((await rig.ctl(`${CONVERT}${next.at(-1)}`)).stdout).toContain('m is labelled now');
  await rig.becomes('c d in sync');
  expect((await rig.ctl('adjust m')).stdout).toBe('m is as declared\n');
  expect(await output(rig, get(BLOCK))).toBe('first');
  await isSound(rig);
});

it('up completes a conversion whose bare table was resumed by hand', async () => {
  const rig = await startBare('ab');
  await kill(rig, CONVERT, 5);
  await rig.machine.run(`dmsetup clear m && dmsetup resume m && ${put(BLOCK, 'meanwhile')}`);
  expect((await rig.ctl('up m')).stdout).toContain('its interrupted conversion is complete');
  await rig.becomes('c d in sync');
  expect(await output(rig, get(BLOCK))).toBe('meanwhile');
  await isSound(rig);
});

it('a labelled mirror starts after a kill that has left a device without a table', async () => {
  const rig = await boot();
  await kill(rig, `create m ${path('a')} ${path('b')} --size 4M`, 2);
  await rig.ctl('down m');
  expect(await output(rig, 'dmsetup info -c --noheadings -o name')).not.toMatch(/^m/m);
  await kill(rig, 'up m', 2);
  await rig.ctl('up m');
  await isSound(rig);
});
