import { describe, expect, it } from 'vitest';
import { DATA_AT, duringReload } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
import { useLab } from './support.js';
import { BLOCK, bootWrapped, WRITE } from './wrapped-legs.js';

const lab = useLab();

const REPLACE_B = 'leg replace m /dev/mapper/b /dev/mapper/c --no-wait';

describe('the daemon changes a labelled mirror', () => {
  it('only if a leg that stays passes a test, and also if the command is killed', async () => {
    const { rig, machine, legs } = await bootWrapped(lab(), ['a', 'b'], 'leave', ['c']);
    await machine.run(`${WRITE} conv=fsync`);
    await rig.ctl('flush m');
    await rig.kill('a');
    expect((await rig.ctl(REPLACE_B, false)).stderr).toContain(
      'no leg that would stay has all data and works',
    );
    await machine.run(`${WRITE} seek=1 conv=fsync`);
    await rig.becomes('complete', 'missing');
    await rig.heal('a');
    await rig.becomes('complete', 'complete');

    await duringReload(machine, REPLACE_B, (pid) => machine.run(`kill -9 ${pid}`));
    const both = Buffer.concat([BLOCK, BLOCK]);
    await expect.poll(() => legs[2]?.read(DATA_AT, both.length).equals(both), SLOW).toBe(true);
    await rig.ctl(REPLACE_B);
    await rig.becomes('complete', 'complete');
    await machine.run('dmsetup remove --retry b');
    await machine.powerCut();
  });

  it('and a repeated removal leaves another leg alone that is missing by then', async () => {
    const { rig, machine } = await bootWrapped(lab(), ['a', 'b', 'c', 'd'], 'leave');
    await rig.ctl('leg remove m /dev/mapper/d');
    await rig.kill('c');
    await machine.run(WRITE);
    await rig.becomes('complete', 'complete', 'missing');
    expect((await rig.ctl('leg remove m /dev/mapper/d', false)).stderr).toContain('is not a leg of m');
    await rig.becomes('complete', 'complete', 'missing');
    await machine.powerCut();
  });

  it('with deadLegs = "hold": ends the wait of writes for a dead leg, and repairs from the second leg', async () => {
    const { rig, machine, legs } = await bootWrapped(lab(), ['a', 'b'], 'hold', ['c']);
    const haveBlock = () => legs.map((leg) => leg.read(DATA_AT, BLOCK.length).equals(BLOCK));
    await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=4k count=1 oflag=direct');
    await rig.kill('b');
    const write = machine.run(`${WRITE} conv=fsync`, { timeoutMs: SLOW.timeout });
    const status = async () => (await machine.run('dmsetup status --noflush m-dmlog-writes')).stdout;
    await expect.poll(status, SLOW).toMatch(/ A[DF] /);
    await rig.ctl('leg replace m /dev/mapper/b /dev/mapper/c');
    await write;
    expect(haveBlock()).toEqual([true, false, true]);

    await rig.ctl('flush m');
    legs[0]?.write(DATA_AT, Buffer.alloc(BLOCK.length));
    await rig.ctl('scrub m --rate max --repair /dev/mapper/c');
    expect(haveBlock()).toEqual([true, false, true]);
    await machine.powerCut();
  });
});

it.for(['labelled', 'bare'])('a %s mirror gives up a dead third leg without a full copy', async (kind) => {
  const { rig, machine, legs } = await bootWrapped(lab(), [], 'leave', ['a', 'b', 'c', 'log']);
  const [a, b, c, log] = ['a', 'b', 'c', 'log'].map((name) => `/dev/mapper/${name}`);
  await machine.run('for leg in a b c; do dmsetup rename $leg --setuuid LEG-$leg; done');
  const bare = `mirror create m --leg ${a} --leg ${b} --leg ${c} --log ${log}`;
  await rig.ctl(kind === 'bare' ? bare : `create m ${a} ${b} ${c}`);
  await rig.ctl('wait m');
  await machine.run(`${WRITE} seek=2048 conv=fsync`);
  await rig.ctl('flush m');
  await rig.kill('c');
  await machine.run(`${WRITE} conv=fsync`);
  await rig.becomes('complete', 'complete', 'missing');
  // A copy of this clean region would undo that.
  const at = (kind === 'bare' ? 0 : DATA_AT) + 2048 * BLOCK.length;
  legs[1]?.write(at, Buffer.alloc(BLOCK.length));
  await rig.ctl(`leg remove m ${c}`);
  await rig.ctl('wait m');
  await rig.becomes('complete', 'complete');
  await rig.ctl('flush m');
  expect((await rig.daemon.status()).logs[0]).toMatchObject({ dirtyCount: 0 });
  expect([0, 1].map((i) => legs[i]?.read(at, BLOCK.length).equals(BLOCK))).toEqual([true, false]);

  legs[1]?.write(at, BLOCK);
  await rig.heal('c');
  await rig.ctl(`leg add m ${c} --force`);
  await rig.becomes('complete', 'complete', 'complete');
  expect((await rig.ctl('scrub m --rate max')).stdout).toBe('m: all legs are equal\n');
  await machine.powerCut();
});

it('`convert` and a scrub end, if they meet a leg that has died unnoticed', async () => {
  const { rig, machine } = await bootWrapped(lab(), [], 'leave', ['a', 'b', 'c', 'd', 'log']);
  await machine.run('for leg in a b c d; do dmsetup rename $leg --setuuid LEG-$leg; done');
  await rig.ctl('mirror create m --leg /dev/mapper/a --leg /dev/mapper/b --log /dev/mapper/log --size 8M');
  await rig.ctl('wait m');
  await machine.run(`${WRITE} conv=fsync`);
  await rig.ctl('flush m');
  await rig.kill('a');
  await rig.ctl('convert m /dev/mapper/c /dev/mapper/d --timeout 60');
  await rig.becomes('complete', 'complete');
  await rig.ctl('flush m');
  await rig.kill('c');
  expect((await rig.ctl('scrub m --rate max', false)).stderr).toContain('has failed: repair or replace it');
  const { stdout } = await machine.run('dd if=/dev/mapper/m bs=4k count=1 iflag=direct');
  expect(stdout).toBe(BLOCK.toString());
  await machine.powerCut();
});
