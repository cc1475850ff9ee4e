/** @module-tag long */

import type { DaemonStatus } from '@dmlog/control';
import { expect, it, onTestFailed, onTestFinished } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, disk } from '../src/index.js';
import { DATA_AT, LabelledRig } from './labelled-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const MODULES = ['dm-delay', 'dm-flakey'];
const BLOCKS_PER_MIB = 256;
const shared = (size: string): ReturnType<typeof disk> => disk(size, { shared: true });
const writeAt = (mib: number): string =>
  `yes | dd of=/dev/mapper/m bs=4k count=1 seek=${mib * BLOCKS_PER_MIB} iflag=fullblock oflag=direct`;
const readAt = (mib: number, name: string): string =>
  `dd if=/dev/mapper/${name} bs=4k count=1 skip=${mib * BLOCKS_PER_MIB} iflag=direct status=none | head -c 4`;

it('a node whose clusterd has missed the drop of a leg does not go on with that leg', async () => {
  const disks = { a: shared('16M'), b: shared('16M'), c: shared('1M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, twoNode: true, modules: MODULES, disks });
  onTestFinished(() => cluster.powerCut());
  const rigs = await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b'], '')),
  );
  const [first, second] = rigs as [Rig, Rig];
  onTestFailed(() => console.log(second.singled.process.output().slice(-6000)));
  await first.ctl('create m /dev/mapper/a /dev/mapper/b --clustered');
  await second.ctl('import m');
  await second.ctl('wait m');

  await second.singled.stop('SIGKILL');
  await first.fail('b');
  await first.machine.start(`sh -c '${writeAt(1)}'`);
  await first.singled.process.waitFor('does not take its copy of the log', SLOW.timeout);
  await cluster.node(1).kill();
  const before = disks.b.read(0, DATA_AT);
  await second.fail('a');
  second.singled = await startClusterd(second.machine, { args: ['--log-level', 'info'] });
  const refusal = async () => ((await second.singled.status()) as DaemonStatus).logs[0]?.cluster?.refusal;
  await expect.poll(refusal, SLOW).toContain('no witness shows');
  expect(disks.b.read(0, DATA_AT).equals(before)).toBe(true);

  await second.heal('a');
  await second.machine.run(writeAt(2), { timeoutMs: SLOW.timeout });
  expect(await refusal()).toBeNull();
});

it('a node that was fenced from the disks while its corosync was down avoids a dropped leg', {
  tags: 'long',
}, async () => {
  const disks = { a: shared('16M'), b: shared('16M'), c: shared('1M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, twoNode: true, modules: MODULES, disks });
  onTestFinished(() => cluster.powerCut());
  const config = '[cluster]\nfencing = "manual"\n';
  const rigs = await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b'], config)),
  );
  const [first, second] = rigs as [Rig, Rig];
  onTestFailed(() => console.log(second.singled.process.output().slice(-6000)));
  const log = async ({ singled }: Rig) => ((await singled.status()) as DaemonStatus).logs[0];
  await first.ctl('create m /dev/mapper/a /dev/mapper/b --clustered');
  await second.ctl('import m');
  await second.ctl('wait m');

  // As with fence_scsi, the node keeps running. It is idle, so it never notices that its paths were cut.
  await cluster.node(2).killCorosync();
  await expect.poll(async () => (await log(first))?.cluster?.unfenced, SLOW).toEqual([2]);
  await Promise.all((['a', 'b'] as const).map(second.fail));
  await first.ctl('fenced 2');
  await first.fail('b');
  await first.machine.run(`${writeAt(1)},sync`, { timeoutMs: SLOW.timeout });
  await cluster.node(1).kill();
  const before = disks.b.read(0, DATA_AT);
  expect(disks.b.read(DATA_AT + (1 << 20), 1)[0]).toBe(0);

  await second.heal('b');
  await Promise.all([cluster.node(1).boot(), cluster.node(2).startCorosync()]);
  await expect.poll(async () => (await log(second))?.cluster?.quorate, SLOW).toBe(true);
  await expect.poll(async () => (await log(second))?.cluster?.refusal, SLOW).toContain('no witness shows');
  const read = second.machine.run(readAt(1, 'm'), { timeoutMs: SLOW.timeout });
  await second.ctl('status', false);
  expect(disks.b.read(0, DATA_AT).equals(before)).toBe(true);

  await second.heal('a');
  expect((await read).stdout).toBe('y\ny\n');
});

it("I/O waits for a rebuild's source that fails with the runtime state and the witness", async () => {
  const [a, b] = [disk('16M'), disk('16M')];
  const rig = await LabelledRig.boot(lab(), { a, b, w: disk('2M') });
  const { machine } = rig;
  onTestFinished(() => machine.powerCut());
  onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000)));
  await rig.wrap('a', 'b', 'w');
  await rig.ctl('create m /dev/mapper/a /dev/mapper/b --witness /dev/mapper/w');
  await rig.daemon.set({ resyncRateMax: 4096 });
  await rig.kill('b');
  await machine.run([8, 6, 4, 2, 0].map(writeAt).join(' && '));
  await rig.becomes('complete', 'missing');
  await rig.heal('b');
  await rig.becomes('complete', 'copying');
  await rig.daemon.stop('SIGKILL');
  expect(b.read(DATA_AT + (8 << 20), 1)[0]).toBe(0);
  await machine.run('rm -r /run/dmlog/state');
  await Promise.all(['a', 'w'].map(rig.kill));
  await rig.restartDaemon();
  await rig.daemon.process.waitFor('A NEW TABLE CANNOT BEGIN', SLOW.timeout);

  const reads = ['m', 'm-dmlog-writes'].map((name) =>
    machine.run(readAt(8, name), { timeoutMs: SLOW.timeout }),
  );
  const waits = async () => ((await rig.daemon.status()) as DaemonStatus).logs[0]?.awaitsRepair;
  await expect.poll(waits, SLOW).toBe(true);
  expect((await rig.ctl('refresh m', false)).stderr).toContain('Repair that first');
  // As a reload that began just before the read. It holds the table lock, so the daemon's reload comes later.
  const suspend = 'dmsetup suspend --noflush --nolockfs m-dmlog-writes && dmsetup resume m-dmlog-writes';
  const resumed = machine.run(`flock /dev/mapper/control sh -c '${suspend}'`, { timeoutMs: SLOW.timeout });
  await machine.run('sleep 3');
  await Promise.all(['a', 'w'].map(rig.heal));
  for (const { stdout } of await Promise.all(reads)) expect(stdout).toBe('y\ny\n');
  await resumed;
  await rig.becomes('complete', 'complete');
});

it('a read survives the first leg of a rebuild that waits for the fencing of a node', async () => {
  const disks = { a: shared('16M'), b: shared('16M'), c: shared('16M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, twoNode: true, modules: MODULES, disks });
  onTestFinished(() => cluster.powerCut());
  const config = 'resyncRateMax = 4096\n[cluster]\nfencing = "manual"\n';
  const rigs = await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'c'], config)),
  );
  const [first, second] = rigs as [Rig, Rig];
  onTestFailed(() => console.log(first.singled.process.output().slice(-6000)));
  const log = async () => ((await first.singled.status()) as DaemonStatus).logs[0];
  const legs = async () => (await log())?.legs?.map(({ state }) => state).sort();
  await first.ctl('create m /dev/mapper/a /dev/mapper/b /dev/mapper/c --clustered');
  await second.ctl('import m');
  await second.ctl('wait m');
  await first.fail('c');
  // Before the limit holds them, the nodes copy up to five regions: two each, and the one that they read.
  await first.machine.run([0, 1, 2, 3, 4, 5, 6, 7, 8].map(writeAt).join(' && '), { timeoutMs: SLOW.timeout });
  await expect.poll(legs, SLOW).toEqual(['complete', 'complete', 'missing']);
  await first.heal('c');
  await expect.poll(legs, SLOW).toEqual(['complete', 'complete', 'copying']);
  await Promise.all(rigs.map(({ machine }) => machine.run(readAt(0, 'm-dmlog-writes'))));

  await cluster.node(2).kill();
  await expect.poll(async () => (await log())?.cluster?.unfenced, SLOW).toEqual([2]);
  await first.fail('a');
  const { stdout } = await first.machine.run(readAt(8, 'm-dmlog-writes'), { timeoutMs: SLOW.timeout });
  expect(stdout).toBe('y\ny\n');
  expect(disks.c.read(DATA_AT + (8 << 20), 1)[0]).toBe(0);
});
