import { describe, expect, it } from 'vitest';
import type { Disk } from '../src/index.js';
import { duringReload } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
import { useLab } from './support.js';
import { BLOCK, bootWrapped, WRITE } from './wrapped-legs.js';

const lab = useLab();

const CREATE = 'mirror create m --leg /dev/mapper/a --leg /dev/mapper/b --log /dev/mapper/log';

async function start(disks?: Disk[]) {
  const { rig, machine, legs } = await bootWrapped(lab(), [], 'hold', ['a', 'b', 'c', 'log'], disks);
  await machine.run('for leg in a b c; do dmsetup rename $leg --setuuid LEG-$leg; done');
  await rig.ctl(CREATE);
  await rig.ctl('wait m');
  return { rig, machine, legs };
}

/** The first leg has died, and lost its cache with a write. */
async function loseFirstLeg() {
  const { rig, machine, legs } = await start();
  await machine.run(WRITE);
  await rig.kill('a');
  legs[0]?.write(0, Buffer.alloc(BLOCK.length));
  const status = async () => (await machine.run('dmsetup status --noflush m')).stdout;
  const hasFailed = () => expect.poll(status, SLOW).toMatch(/ [DF]A /);
  const haveBlock = () => legs.slice(0, 3).map((leg) => leg.read(0, BLOCK.length).equals(BLOCK));
  return { rig, machine, legs, hasFailed, haveBlock };
}

describe('with deadLegs = "hold", the failed first leg of a bare mirror', () => {
  it("is no source for `recover`, if only the daemon's flush has seen the failure", async () => {
    const { rig, machine, haveBlock } = await loseFirstLeg();
    await rig.ctl('flush m', false);
    await rig.heal('a');
    await rig.ctl('recover m');
    expect(haveBlock()).toEqual([true, true, false]);
    await rig.becomes('complete', 'complete');
    await machine.powerCut();
  });

  it('is none for the next start either, if the resync after `refresh` has not ended', async () => {
    const { rig, machine, legs, hasFailed, haveBlock } = await loseFirstLeg();
    await machine.start('sync /dev/mapper/m');
    await hasFailed();
    await rig.ctl('refresh m');
    await rig.becomes('complete', 'copying');
    await machine.powerCut();
    const next = await start(legs);
    expect(haveBlock()).toEqual([true, true, false]);
    await next.machine.powerCut();
  });

  it('can be replaced while a write waits for it', async () => {
    const { rig, machine, hasFailed, haveBlock } = await loseFirstLeg();
    const write = machine.run(`${WRITE} seek=1`, { timeoutMs: SLOW.timeout });
    await hasFailed();
    await rig.ctl('leg replace m /dev/mapper/a /dev/mapper/c');
    await write;
    expect(haveBlock()).toEqual([false, true, true]);
    await machine.powerCut();
  });
});

it('`leg replace` ends if the old leg dies and is held, and can be repeated', { tags: 'long' }, async () => {
  const { rig, machine, legs } = await start();
  const replace = 'leg replace m /dev/mapper/b /dev/mapper/c';
  await machine.run(`${WRITE} conv=fsync`);
  const { stderr } = await duringReload(machine, replace, () => rig.kill('b'));
  expect(stderr).toContain('leg /dev/mapper/b');
  await rig.ctl(replace);
  expect(legs[2]?.read(0, BLOCK.length).equals(BLOCK)).toBe(true);
  await machine.powerCut();
});
