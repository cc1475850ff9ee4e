/** @module-tag long */

import { describe, expect, it, onTestFailed } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, disk, type Machine } from '../src/index.js';
import { beforeDmsetup, DATA_AT, duringReload, LabelledRig } from './labelled-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';
import { BLOCK, bootWrapped, WRITE } from './wrapped-legs.js';

const lab = useLab();

/** Returns when the first leg has failed it. The kernel holds that fsync. */
async function failFsync(machine: Machine): Promise<void> {
  await machine.start('sync /dev/mapper/m');
  await expect
    .poll(async () => (await machine.run('dmsetup status --noflush m-dmlog-writes')).stdout, SLOW)
    .toMatch(/ [DF]A /);
}

describe('the source of a copy in a labelled mirror', () => {
  it.for(['an fsync', "the daemon's flush"])(
    'with deadLegs = "hold" is no first leg that has failed %s',
    async (what) => {
      const { rig, machine, legs, restart } = await bootWrapped(lab(), ['a', 'b'], 'hold');
      await machine.run(WRITE);
      await rig.kill('a');
      // The leg loses its cache.
      legs[0]?.write(DATA_AT, Buffer.alloc(BLOCK.length));
      await (what === 'an fsync' ? failFsync(machine) : rig.ctl('flush m', false));
      await rig.heal('a');
      await restart();
      await rig.ctl('refresh m');
      await rig.ctl('wait m');
      expect(legs.map((leg) => leg.read(DATA_AT, BLOCK.length).equals(BLOCK))).toEqual([true, true]);
      await machine.powerCut();
    },
  );

  it('may be any leg after the runtime state was lost, which an idle daemon notices by itself', async () => {
    const { rig, machine, legs, restart } = await bootWrapped(lab(), ['a', 'b'], 'leave');
    await machine.run(WRITE);
    await rig.daemon.stop('SIGKILL');
    await machine.run('rm -r /run/dmlog/state');
    await restart();
    await rig.daemon.process.waitFor('THE STATE OF A LOG IN USE IS GONE', SLOW.timeout);
    await rig.kill('a');
    legs[0]?.write(DATA_AT, Buffer.alloc(BLOCK.length));
    await machine.run(`${WRITE} seek=1`);
    await rig.becomes('complete', 'missing');
    await rig.heal('a');
    await rig.becomes('complete', 'complete');
    const both = Buffer.concat([BLOCK, BLOCK]);
    expect(legs.map((leg) => leg.read(DATA_AT, both.length).equals(both))).toEqual([true, true]);
    await machine.powerCut();
  });

  it('is no first leg that loses its cache during the reload', async () => {
    const { rig, machine, legs } = await bootWrapped(lab(), ['a', 'b'], 'hold');
    await machine.run(WRITE);
    await duringReload(machine, 'refresh m', async () => {
      await rig.kill('a');
      legs[0]?.write(DATA_AT, Buffer.alloc(BLOCK.length));
      await failFsync(machine);
      await rig.heal('a');
    });
    await rig.ctl('refresh m');
    await rig.ctl('wait m');
    expect(legs.map((leg) => leg.read(DATA_AT, BLOCK.length).equals(BLOCK))).toEqual([true, true]);
    await machine.powerCut();
  });

  it('is no such leg in a cluster either, even with deadLegs = "hold"', async () => {
    const shared = () => disk('16M', { shared: true });
    const disks = { a: shared(), b: shared(), c: shared(), log: shared() };
    const cluster = await bootCluster(lab(), { machines: 1, modules: ['dm-delay', 'dm-flakey'], disks });
    const { machine } = cluster.node(1);
    const node = await Rig.ofNode(machine, disks, ['a', 'b'], 'lazyClear.milliseconds = 60000');
    onTestFailed(() => console.log(node.singled.process.output().slice(-6000)));
    await node.ctl('create m /dev/mapper/a /dev/mapper/b --clustered');
    await node.singled.stop('SIGTERM');
    node.singled = await startClusterd(machine, { args: ['--log-level', 'info', '--dead-legs', 'hold'] });
    await machine.run(WRITE);
    await duringReload(machine, 'refresh m', async () => {
      await node.fail('a');
      disks.a.write(DATA_AT, Buffer.alloc(BLOCK.length));
      await failFsync(machine);
      await node.heal('a');
    });
    const haveBlock = () => [disks.a, disks.b].map((leg) => leg.read(DATA_AT, BLOCK.length).equals(BLOCK));
    await expect.poll(haveBlock, SLOW).toEqual([true, true]);
    await cluster.powerCut();
  });

  it('is no leg that was dropped while a stopped command kept the lock, and then put it first', async () => {
    const { rig, machine, legs } = await bootWrapped(lab(), ['a', 'b'], 'leave');
    await beforeDmsetup('*load*', machine, 'refresh m', async () => {
      await rig.kill('a');
      await machine.run(`${WRITE} conv=fsync`, { timeoutMs: SLOW.timeout });
      await rig.heal('a');
    });
    const read = await machine.run('dd if=/dev/mapper/m bs=4k count=1 iflag=direct', {
      timeoutMs: SLOW.timeout,
    });
    expect(read.stdout).toBe(BLOCK.toString());
    expect(rig.daemon.process.output()).toContain('has to be the first leg');
    await rig.becomes('complete', 'complete');
    expect(legs.map((leg) => leg.read(DATA_AT, BLOCK.length).equals(BLOCK))).toEqual([true, true]);
    await machine.powerCut();
  });

  it('is either of the two legs that are left of three', async () => {
    const { rig, machine } = await bootWrapped(lab(), ['a', 'b', 'c'], 'leave');
    await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=11M count=1 oflag=direct');
    await rig.daemon.set({ resyncRateMax: 65_536 });
    await rig.kill('b');
    await machine.run(`${WRITE} conv=fsync`);
    const log = (await rig.daemon.status()).logs.find(({ state }) => state === 'live');
    expect(log?.legs?.map(({ state }) => state)).toEqual(['complete', 'complete', 'missing']);
    expect(log?.inSyncCount).toBeLessThan(22);
    await machine.powerCut();
  });

  it.for(['a', 'b'])('is either of them, also if a reload overtakes the drop of %s', async (dead) => {
    const { rig, machine } = await bootWrapped(lab(), ['a', 'b', 'c'], 'leave');
    const states = async () =>
      (await rig.daemon.status()).logs.find(({ state }) => state === 'live')?.legs?.map(({ state }) => state);
    await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=11M count=1 oflag=direct');
    await rig.daemon.set({ resyncRateMax: 65_536 });
    await duringReload(machine, 'refresh m', async () => {
      await rig.kill(dead);
      await machine.start(WRITE);
      await expect.poll(states, SLOW).not.toEqual(['complete', 'complete', 'complete']);
    });
    await expect.poll(states, SLOW).toContain('missing');
    expect(await states()).toEqual(['complete', 'complete', 'missing']);
    await machine.powerCut();
  });

  it('is either of them, also if no daemon sees the end of the table in which the third has failed', async () => {
    const { rig, machine, restart } = await bootWrapped(lab(), ['a', 'b', 'c'], 'leave');
    const live = async () => (await rig.daemon.status()).logs.find(({ state }) => state === 'live');
    const states = async () => (await live())?.legs?.map(({ state }) => state);
    await machine.run("echo 'resyncRateMax = 65536' >/etc/dmlog/singled.toml");
    await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=11M count=1 oflag=direct');
    await duringReload(machine, 'refresh m', async () => {
      await rig.kill('c');
      await rig.ctl('flush m', false);
      await expect.poll(states, SLOW).not.toEqual(['complete', 'complete', 'complete']);
      await rig.daemon.stop('SIGKILL');
    });
    await restart();
    await machine.run(WRITE);
    await expect.poll(states, SLOW).toContain('missing');
    expect(await states()).toEqual(['complete', 'complete', 'missing']);
    expect((await live())?.inSyncCount).toBeLessThan(22);
    await machine.powerCut();
  });

  it('is either of them, also if the first leg dies unnoticed just before a reload', async () => {
    const { rig, machine } = await bootWrapped(lab(), ['a', 'b', 'c'], 'leave');
    const live = async () => (await rig.daemon.status()).logs.find(({ state }) => state === 'live');
    const states = async () => (await live())?.legs?.map(({ state }) => state);
    await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=11M count=1 oflag=direct');
    await rig.daemon.set({ resyncRateMax: 65_536 });
    await duringReload(machine, 'refresh m', () => rig.kill('a'));
    await expect.poll(states, SLOW).toContain('missing');
    expect(await states()).toEqual(['complete', 'complete', 'missing']);
    expect((await live())?.inSyncCount).toBeLessThan(22);
    await machine.powerCut();
  });
});

describe('a labelled table that has no log', () => {
  it('gets the replaced leg back, if the leg that was to stay has failed', async () => {
    const { rig, machine, legs } = await bootWrapped(lab(), ['a', 'b'], 'leave', ['c']);
    await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=4k count=1 oflag=direct');
    const replace = 'leg replace m /dev/mapper/b /dev/mapper/c --no-wait';
    const { stderr } = await duringReload(machine, replace, () => rig.kill('a'));
    await machine.run(`${WRITE} conv=fsync`);
    expect(legs[1]?.read(DATA_AT, BLOCK.length).equals(BLOCK)).toBe(true);
    expect(stderr).toContain('keep all disks');
    await rig.becomes('complete', 'complete', 'missing');
    await machine.powerCut();
  });

  it('leaves a replaced leg stale that could not be flushed', async () => {
    const { rig, machine } = await bootWrapped(lab(), ['a', 'b'], 'leave', ['c']);
    await machine.run(WRITE);
    const replace = 'leg replace m /dev/mapper/b /dev/mapper/c --no-wait';
    const { stderr } = await duringReload(machine, replace, () => Promise.all(['a', 'b'].map(rig.kill)));
    expect(stderr).toContain('keep all disks');
    await rig.ctl('down m');
    await rig.heal('b');
    expect((await rig.ctl('up m --wait 0', false)).stderr).toContain('data that only the leg that was a has');
    await rig.heal('a');
    await rig.ctl('up m');
    await rig.becomes('complete', 'complete');
    await machine.powerCut();
  });

  it('is read, and takes no write before the next table', async () => {
    const { rig, machine, legs, restart } = await bootWrapped(lab(), ['a', 'b'], 'hold');
    const written = () => legs.map((leg) => leg.read(DATA_AT, BLOCK.length).equals(BLOCK));
    await duringReload(machine, 'refresh m', () => Promise.all(['a', 'b'].map(rig.kill)));
    await Promise.all(['a', 'b'].map(rig.heal));
    await machine.start(WRITE);
    await restart();
    await machine.run('sleep 2; dd if=/dev/mapper/m of=/dev/null bs=4k count=1 iflag=direct');
    expect(written()).toEqual([false, false]);
    await rig.ctl('refresh m');
    await expect.poll(written, SLOW).toEqual([true, true]);
    await machine.powerCut();
  });
});

it('two of three legs stay complete if the witness fails during the drop of the other', async () => {
  const rig = await LabelledRig.boot(lab(), {
    a: disk('16M'),
    b: disk('16M'),
    c: disk('16M'),
    w: disk('2M'),
  });
  await rig.wrap('a', 'b', 'c', 'w');
  await rig.ctl('create m /dev/mapper/a /dev/mapper/b /dev/mapper/c --witness /dev/mapper/w');
  // No resync may end, or a stale leg would become complete again.
  await rig.daemon.set({ resyncRateMax: 4096, lazyClearMs: 600_000 });
  await rig.machine.run(`for mib in 8 6 4 2 0; do ${WRITE} seek=$((256 * mib)); done`);
  await rig.failWrites('w');
  await rig.kill('a');
  const write = await rig.machine.start(`sh -c '${WRITE} seek=2560'`);
  await rig.daemon.process.waitFor('log device cannot be written', SLOW.timeout);
  await rig.heal('w');
  expect(await write.exited).toBe(0);
  const log = (await rig.daemon.status()).logs.find(({ state }) => state === 'live');
  expect(log?.legs?.map(({ state }) => state)).toEqual(['complete', 'complete', 'missing']);
  await rig.machine.powerCut();
});

it('up says how to start if a leg is missing, and the witness cannot record that', async () => {
  const rig = await LabelledRig.boot(lab(), { a: disk('16M'), b: disk('16M'), w: disk('2M') });
  await rig.wrap('a', 'b', 'w');
  await rig.ctl('create m /dev/mapper/a /dev/mapper/b --witness /dev/mapper/w');
  await rig.ctl('down m');
  await rig.failWrites('w');
  await rig.kill('a');
  expect(await rig.ctl('up m --wait 0', false)).toMatchObject({
    code: 75,
    stderr: expect.stringContaining('Repair the witness. To start anyway: dmlogctl up m --force'),
  });
  await rig.ctl('up m --wait 0 --force');
  await rig.machine.run(WRITE);
  await rig.machine.powerCut();
});

it('up refuses to start from a leg whose own record has replaced it, and writes no disk', async () => {
  const disks = { a: disk('16M'), b: disk('16M'), c: disk('16M') };
  const rig = await LabelledRig.boot(lab(), disks);
  await rig.wrap('a', 'b', 'c');
  await rig.ctl('create m /dev/mapper/a /dev/mapper/b');
  await rig.machine.run(WRITE);
  await rig.ctl('leg replace m b /dev/mapper/c');
  await rig.becomes('complete', 'complete');
  await rig.ctl('down m');
  // A power cut during the replacement can leave the new record on the old leg.
  disks.b.write(1 << 20, disks.a.read(1 << 20, 4096));
  const content = () => Buffer.concat(Object.values(disks).map((one) => one.read()));
  const before = content();
  expect(await rig.ctl('up m --wait 0 --from /dev/mapper/b', false)).toMatchObject({
    code: 75,
    stderr: expect.stringContaining('/dev/mapper/b is a leg that was removed or replaced: choose another'),
  });
  expect(content().equals(before)).toBe(true);
  await rig.ctl('up m --wait 0 --from /dev/mapper/c');
  await rig.machine.powerCut();
});
