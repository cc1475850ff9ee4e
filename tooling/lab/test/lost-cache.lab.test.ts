import { beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { get, output, POLL, readsFrom } from './direct-rig.js';
import { type Leg, Rig } from './legs-rig.js';
import { useLab } from './support.js';

/** A leg loses its cache, says so to one flush by the daemon, and works again. The kernel sees nothing of it. */
const lab = useLab();
const disks = { a: disk('8M'), b: disk('8M'), c: disk('1M'), log: disk('1M') };
let rig: Rig;

const sh = (script: string) => output(rig, script);
const log = async () => (await rig.singled.status()).logs.find(({ state }) => state === 'live');
const becomesClean = () => expect.poll(log, POLL).toMatchObject({ dirtyCount: 0, needsTable: null });

beforeAll(async () => {
  rig = await Rig.boot(lab(), disks, ['a', 'b', 'log'], { modules: ['dm-delay', 'dm-flakey'] });
  await rig.singled.set({ lazyClearMs: 200 });
  await rig.ctl('mirror create m --leg /dev/mapper/a /dev/mapper/b --log /dev/mapper/log --direct-reads');
});

/** Writes a block. Returns the daemon's pid when its flush waits in the leg, which is suspended. */
async function flushWaitsIn(leg: Leg, block: number, isLost: boolean): Promise<number> {
  onTestFailed(() => console.log(rig.singled.process.output().slice(-4000)));
  await readsFrom(rig, 'a', 'b');
  await becomesClean();
  await rig.singled.set({ lazyClearMs: 3_600_000 });
  if (isLost) await rig.dropWrites(leg);
  await sh(`echo new | dd of=/dev/mapper/m bs=4k seek=${block} oflag=direct conv=sync,notrunc status=none
    dmsetup suspend --noflush --nolockfs ${leg}`);
  await rig.singled.set({ lazyClearMs: 200 });
  const { pid } = await rig.singled.status();
  const waiting = `grep -l 'disk sleep' /proc/${pid}/task/*/status 2>/dev/null || true`;
  const isStuck = `one=$(${waiting}); sleep 1; [ -n "$one" ] && [ "$one" = "$(${waiting})" ] && echo yes || true`;
  await expect.poll(() => sh(isStuck), POLL).toBe('yes');
  return pid;
}

async function restart(): Promise<void> {
  await rig.singled.process.exited;
  rig.singled = await startSingled(rig.machine, { args: ['--log-level', 'info', '--lazy-clear-ms', '200'] });
}

describe('a daemon that is killed during a flush of the legs', () => {
  it('costs no copy if the flush was good', async () => {
    await sh(`kill -KILL ${await flushWaitsIn('b', 500, false)}; dmsetup resume b`);
    await restart();
    await becomesClean();
    expect(rig.singled.process.output()).not.toMatch(/LOST|log created/);
  });

  it('is followed by one that finds what a leg has lost', async () => {
    await sh(`kill -KILL ${await flushWaitsIn('b', 1000, true)}`);
    await rig.failWrites('b');
    await rig.singled.process.exited;
    await rig.heal('b');
    await restart();
    await rig.singled.process.waitFor('differ in sector 8000', POLL.timeout);
    expect(await log()).toMatchObject({ needsTable: 'lost-writes', dirtyCount: 1 });
    await rig.ctl('refresh m');
    await becomesClean();
    expect(await sh(get(1000, 'b'))).toBe('new');
  });
});

it('a first leg that fails one flush serves no read until it has got its data back', async () => {
  const pid = await flushWaitsIn('a', 1500, true);
  await sh(`kill -STOP ${pid}`);
  await rig.failWrites('a');
  await expect.poll(() => sh(`cat /proc/${pid}/task/*/status`), POLL).not.toContain('disk sleep');
  await rig.heal('a');
  await sh(`kill -CONT ${pid}`);
  await readsFrom(rig, 'b', 'a');
  expect(await sh(`${get(1500)}; ${get(1500, 'a')}`)).toBe('new\nnew');
  await becomesClean();
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});

it.each([
  ['on a device', '--log /dev/mapper/log', 100],
  ['in memory', '', 200],
])(
  'a first leg that loses its cache as its table ends is no source, with the log %s',
  async (_, where, block) => {
    onTestFailed(() => console.log(rig.singled.process.output().slice(-4000)));
    await rig.ctl('mirror remove m');
    await rig.ctl(`mirror create m --leg /dev/mapper/a /dev/mapper/b ${where} --force`);
    await rig.becomes('a b in sync');
    await expect.poll(() => rig.isWhole(), POLL).toBe(true);
    await rig.singled.set({ lazyClearMs: 3_600_000 });
    await rig.dropWrites('a');
    await sh(`echo new | dd of=/dev/mapper/m bs=4k seek=${block} oflag=direct conv=sync,notrunc status=none`);
    await rig.failWrites('a');
    await sh(`dmsetup table m >/run/table
    dmsetup suspend --noflush --nolockfs m`);
    await rig.heal('a');
    await sh('dmsetup load m </run/table; exec 3</dev/mapper/m; dmsetup resume --noflush m');
    await rig.becomes('b a in sync');
    expect(await sh(`${get(block)}; ${get(block, 'a')}`)).toBe('new\nnew');
  },
);
