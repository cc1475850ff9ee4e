/** @module-tag long */

import { beforeAll, expect, it } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { lostWrites, type Writer } from './block-writer.js';
import { get, output, put } from './direct-rig.js';
import { type Disks, DMLOGCTL, Rig, SLOW, writeBlock } from './legs-rig.js';
import { useLab } from './support.js';

/** A leg fails at the worst moment: beside another exchange of tables, or only for an instant. */
const lab = useLab();
const WRITE = writeBlock();
const LOCK = `sh -c 'exec 9</dev/mapper/control; flock 9; echo locked; exec sleep 600'`;
const inFlight = (name: string): string =>
  `xargs </sys/block/dm-$(dmsetup info -c --noheadings -o minor ${name})/inflight`;
let disks: Disks;
let rig: Rig;

beforeAll(async () => {
  disks = { a: disk('4M'), b: disk('4M'), c: disk('4M'), log: disk('1M') };
  rig = await Rig.boot(lab(), disks, ['a', 'b', 'c'], { modules: ['dm-flakey'] });
});

/** Makes the mirror anew, with legs that the daemon has not seen fail. */
async function begin(uuid: string, log = `4 ${uuid} disk ${rig.machine.device('log')}`): Promise<string> {
  await rig.machine.run('dmsetup remove --retry m', { check: false });
  await Promise.all([rig.heal('a'), rig.heal('b')]);
  const table = rig.table('a', 'b').replace(/4 LVM-m disk \S+/, log);
  await rig.machine.run(`dd if=/dev/zero of=${rig.machine.device('log')} bs=4k count=1 oflag=direct`);
  await rig.machine.run(`dmsetup create m --table "${table}"`);
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  return table;
}

const firstLegState = async () => (await rig.singled.status()).logs[0]?.legs?.[0]?.state;

it('the daemon and dmlogctl wait for the lock, and a table with a failed leg first loses no write', async () => {
  const { machine } = rig;
  const table = await begin('locked');
  const writers: Writer[] = [];
  const writer = await rig.write(writers);
  const lock = await machine.start(LOCK);
  await lock.waitFor('locked');
  const refresh = await machine.start(`${DMLOGCTL} refresh m`);
  // Takes as long as the refresh would.
  await rig.ctl('refresh m --dry-run');
  await rig.kill('a');
  await expect.poll(firstLegState, SLOW).toBe('copying');
  await rig.heal('a');
  expect([await rig.look(), refresh.running]).toEqual(['a b', true]);
  await machine.run(`dmsetup load m --table "${table}" && dmsetup resume --noflush m`);
  await expect.poll(() => rig.errors().at(-1)).toMatch(/^MIRROR m HAS A TABLE THAT LOSES DATA/);
  const held = writer.count;
  expect(await rig.look()).toBe('a b');
  expect(writer.count).toBe(held);
  lock.kill();
  await refresh.waitFor('table reloaded');
  await writer.more(1);
  await writer.end();
  await rig.becomes('b a in sync');
  expect(lostWrites(disks.b, writers)).toEqual([]);
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});

it("a drop does not undo a growth whose resume outlasts the daemon's wait for the lock", async () => {
  const { machine } = rig;
  const table = await begin('grown');
  const resized = (line: string, sectors: number): string => line.replace(/^0 \d+/, `0 ${sectors}`);
  await machine.run(`dmsetup load m --table "${resized(table, 4096)}" && dmsetup resume m`);
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  const lock = await machine.start(LOCK);
  await lock.waitFor('locked');
  await rig.kill('a');
  const written = machine.run(put(0, 'held'), { timeoutMs: SLOW.timeout });
  await expect.poll(firstLegState, SLOW).toBe('copying');

  // The resume waits for this read.
  await machine.run('dmsetup suspend --noflush b');
  const read = machine.run(get(300), { timeoutMs: SLOW.timeout });
  await expect.poll(() => output(rig, inFlight('m')), SLOW).toBe('1 1');
  const grown = rig.table('b', 'a').replace('LVM-m', 'grown');
  const resumed = machine.run(`dmsetup load m --table "${grown}" && dmsetup resume --noflush --nolockfs m`, {
    timeoutMs: SLOW.timeout,
  });
  await rig.singled.process.waitFor('keeps its lock', SLOW.timeout);
  await machine.run('sleep 1; dmsetup resume b');
  await Promise.all([read, resumed]);
  lock.kill();
  await written;
  await rig.becomes('b m-missing');
  expect(await output(rig, 'blockdev --getsz /dev/mapper/m')).toBe(String(rig.sectors));
});

it.each([
  ['works again', true, ['a', 'b']],
  ['is dead, beside an empty leg,', false, ['a', 'b', 'c']],
])('a table whose stale first leg %s returns the last write', async (_, isHealed, legs) => {
  const { machine } = rig;
  const text = `healed-${isHealed}`;
  const table = rig.table(...legs).replace('LVM-m', text);
  await begin(text);
  await rig.kill('a');
  await output(rig, put(300, text));
  // The daemon would remove a mirror that is not open.
  const lock = await machine.start(`${LOCK} 8</dev/mapper/m`);
  await lock.waitFor('locked');
  if (isHealed) await rig.heal('a');
  try {
    await machine.run(`dmsetup load m --table "${table}" && dmsetup resume --noflush m`);
    expect([await output(rig, get(300)), await rig.look()]).toEqual([text, legs.join(' ')]);
  } finally {
    lock.kill();
  }
  await rig.becomes(isHealed ? 'b a in sync' : 'b c in sync');
});

it('a table without a complete leg holds the writes, and gets that leg back', async () => {
  const { machine } = rig;
  const table = await begin('lacking');
  const writers: Writer[] = [];
  const writer = await rig.write(writers);
  const lock = await machine.start(LOCK);
  await lock.waitFor('locked');
  await rig.kill('a');
  await expect.poll(firstLegState, SLOW).toBe('copying');
  await rig.heal('a');
  await machine.run(
    `dmsetup load m --table "${table.replace('mapper/b', 'mapper/c')}" && dmsetup resume --noflush m`,
  );
  await expect.poll(() => rig.errors().at(-1)).toMatch(/^MIRROR m HAS A TABLE THAT LOSES DATA.*writes wait/);
  const held = writer.count;
  expect(await rig.look()).toBe('a c');
  expect(writer.count).toBe(held);
  lock.kill();
  await writer.more(1);
  await writer.end();
  await rig.becomes('b a c in sync');
  expect(lostWrites(disks.b, writers)).toEqual([]);
  expect([legsEqual(disks.a, disks.b), legsEqual(disks.c, disks.b)]).toEqual([true, true]);
});

it('a leg that fails one fsync and works again at once is the one that is copied to', async () => {
  const { machine, singled } = rig;
  await begin('fsync');
  const { pid } = await singled.status();
  // From now on the kernel asks for no resync work.
  await machine.run(WRITE);
  await machine.run(`kill -STOP ${pid}`);
  await rig.failWrites('a');
  const events = (await machine.run('dmsetup info -c --noheadings -o events m')).stdout.trim();
  // Writes wait for the stopped daemon, an fsync does not.
  const fsync = machine.run('sync /dev/mapper/m');
  await machine.run(`until [ $(dmsetup info -c --noheadings -o events m) != ${events} ]; do sleep 0.1; done`);
  await rig.heal('a');
  // This write makes the kernel ask whether it may forget the failure.
  await machine.run(`${WRITE} & sleep 0.5; kill -CONT ${pid}; wait $!`);
  await fsync;
  await rig.becomes('b a in sync');
});

it.for([
  ['disk', undefined],
  ['core', '3 core core'],
] as const)('a table whose first leg has died unnoticed is reloaded: %s log', async ([uuid, log]) => {
  await begin(uuid, log);
  await rig.kill('a');
  await rig.ctl('refresh m');
  await rig.becomes(/^b /);
  await rig.machine.run(WRITE);
  await rig.becomes(/^b m-missing/);
});

it.for(['disk', 'core'])(
  'a %s log that is reloaded while no leg works goes on with the second leg',
  async (type) => {
    const uuid = `no-leg-${type}`;
    await begin(uuid, type === 'core' ? `3 ${uuid} core` : undefined);
    await Promise.all([rig.kill('a'), rig.kill('b')]);
    await rig.ctl('refresh m');
    await rig.heal('b');
    await rig.machine.run(WRITE);
    await rig.becomes('b m-missing');
    await rig.heal('a');
    await rig.becomes('b a in sync');
  },
);
