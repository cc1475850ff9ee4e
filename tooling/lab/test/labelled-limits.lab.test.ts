/** @module-tag long */

import { describe, expect, it, onTestFailed } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { PACKAGE_DIRECTORY } from '../src/constants.js';
import { corosyncConf, startCorosync } from '../src/corosync.js';
import { bootCluster, disk, type Machine } from '../src/index.js';
import { lostWrites, type Writer } from './block-writer.js';
import { areEqual, DATA_AT, FINE_GRAINED, LabelledRig, refusesTablesByHand } from './labelled-rig.js';
import { DMLOGCTL, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const MIB = 1 << 20;

const ctl = (machine: Machine, command: string, check = true) =>
  machine.run(`${DMLOGCTL} ${command}`, { check, timeoutMs: 300_000 });
const examined = async (machine: Machine, device: string) =>
  JSON.parse((await ctl(machine, `examine ${device} --json`)).stdout);

async function refusal(machine: Machine, command: string): Promise<string> {
  const { code, stderr } = await ctl(machine, command, false);
  expect(code, stderr).not.toBe(0);
  return stderr;
}

describe('a labelled mirror', () => {
  it('gives up a witness that hangs, sends it no more reads, and takes it back', async () => {
    const rig = await LabelledRig.boot(lab(), { a: disk('16M'), b: disk('16M'), w: disk('1M') });
    const { machine } = rig;
    onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000)));
    const witness = async () => (await examined(machine, '/dev/mapper/b')).witness;
    /** Each holds a thread of the daemon. */
    const heldReads = async () => Number((await machine.run('dmsetup status w')).stdout.split(' ')[3]);
    await rig.wrap('a', 'b', 'w');
    await rig.ctl('create m /dev/mapper/a /dev/mapper/b --witness /dev/mapper/w');
    await rig.delay('w', 3_600_000);
    await expect.poll(witness, { ...SLOW, interval: 3000 }).toBe('file');
    expect((await rig.ctl('doctor', false)).stdout).toContain('the witness device of m is missing');
    const held = await heldReads();
    expect(held).toBeGreaterThan(0);

    // The search for a missing leg tries every disk.
    const writer = await rig.write([], 4 * MIB);
    await rig.kill('a');
    await rig.becomes('complete', 'missing');
    await writer.more(20);
    await writer.end();
    await rig.heal('a');
    await rig.becomes('complete', 'complete');
    expect(await heldReads()).toBe(held);

    await rig.heal('w');
    await expect.poll(witness, { ...SLOW, interval: 3000 }).toBe('device');
  });

  it('zeroes used disks also when all is dirty, outlives its witness, and leaves a wiped leg alone', async () => {
    const [a, b] = [disk('16M'), disk('16M')];
    a.randomize(1);
    b.randomize(2);
    const rig = await LabelledRig.boot(lab(), { a, b, w: disk('1M'), copy: disk('4M') });
    const { machine } = rig;
    onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000)));
    await rig.wrap('a', 'b', 'w');
    await rig.daemon.set({ lazyClearMs: 60_000 });
    await rig.ctl('create m /dev/mapper/a /dev/mapper/b --witness /dev/mapper/w --force');
    await machine.run(
      'for region in $(seq 0 21); do dd if=/dev/zero of=/dev/mapper/m bs=4k count=1 seek=$((region * 128)) oflag=direct; done',
    );
    expect((await rig.daemon.status()).logs).toMatchObject([{ regionCount: 22, dirtyCount: 22 }]);
    expect([a, b].map((leg) => leg.read(DATA_AT, 11 * MIB).some((byte) => byte !== 0))).toEqual([
      false,
      false,
    ]);

    // Nothing is written meanwhile.
    await rig.kill('w');
    await expect.poll(async () => (await examined(machine, '/dev/mapper/a')).witness, SLOW).toBe('file');
    const writers: Writer[] = [];
    const writer = await rig.write(writers, 4 * MIB);
    await rig.kill('a');
    await rig.becomes('complete', 'missing');
    await rig.ctl('refresh m');
    await writer.more(20);
    await writer.end();
    expect(lostWrites(await rig.readBack(), writers)).toEqual([]);

    // It has the leg's place and data. Only its label is gone.
    const head = a.read(0, MIB);
    a.write(0, Buffer.alloc(MIB));
    const wiped = a.read();
    await rig.heal('a');
    await rig.ctl('down m');
    expect((await rig.ctl('up m')).stderr).toContain('starts without a');
    await rig.becomes('complete', 'missing');
    expect(a.read().equals(wiped)).toBe(true);

    // A machine that knows nothing of the failure finds the stale leg first.
    await rig.ctl('down m');
    a.write(0, head);
    await machine.run('rm -r /etc/dmlog/*; echo reinstalled >/etc/machine-id');
    await rig.ctl('import m');
    await rig.becomes('complete', 'complete');
    expect(lostWrites(await rig.readBack(), writers)).toEqual([]);
    expect(areEqual(a, b, 11 * MIB)).toBe(true);
    await machine.powerCut();
  });

  it('on used disks keeps its unwritten regions when the runtime state is lost under writes', async () => {
    const [a, b] = [disk('16M'), disk('16M')];
    a.randomize(1);
    b.randomize(2);
    const rig = await LabelledRig.boot(lab(), { a, b, copy: disk('4M') }, FINE_GRAINED);
    const { machine } = rig;
    onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000)));
    await rig.ctl(`create m ${machine.device('a')} ${machine.device('b')} --force`);
    const writers: Writer[] = [];
    const writer = await rig.write(writers, 4 * MIB);
    await rig.daemon.stop('SIGKILL');
    await machine.run('rm -r /run/dmlog/state');
    await rig.restartDaemon();
    await machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=4k count=1 seek=2304 oflag=direct');
    await rig.daemon.process.waitFor('log destroyed by the kernel', SLOW.timeout);
    await writer.more(20);
    await writer.end();
    await rig.ctl('wait m');
    expect((await rig.ctl('scrub m --rate max')).stdout).toBe('m: all legs are equal\n');
    expect(lostWrites(await rig.readBack(), writers)).toEqual([]);
    expect((await examined(machine, machine.device('a'))).writtenRegions).toBeLessThan(22);
    await machine.powerCut();
  });

  it('is taken from another machine only by the resource agent, and not through a path of multipath', async () => {
    const rig = await LabelledRig.boot(lab(), { a: disk('16M'), b: disk('16M') });
    const { machine } = rig;
    const [a, b] = [machine.device('a'), machine.device('b')];
    await rig.ctl(`create m ${a} ${b}`);
    await machine.run(`dmsetup remove m; while dmsetup info m-dmlog-writes; do sleep 0.1; done
      echo 'atBoot = false' >>/etc/dmlog/mirrors.d/m.toml; echo another >/etc/machine-id`);
    expect(await refusal(machine, 'up m')).toMatch(/the machine \S+ has it up/);

    // What udev notes of a disk that multipath claims.
    const record = `/run/udev/data/b$(cat /sys/class/block/$(basename ${b})/dev)`;
    await machine.run(`mkdir -p /run/udev/data; echo E:DM_MULTIPATH_DEVICE_PATH=1 >${record}`);
    const listed = (await rig.ctl('import')).stdout;
    expect([listed.includes(a), listed.includes(b)]).toEqual([true, false]);
    await machine.run('rm -r /run/udev');

    await machine.run(
      `set -e; mkdir -p /run/bin; printf '#!/bin/sh\\nexec ${DMLOGCTL} "$@"\\n' >/run/bin/dmlogctl; chmod +x /run/bin/dmlogctl
      export PATH=/run/bin:$PATH OCF_RESKEY_name=m
      for action in start stop; do ${PACKAGE_DIRECTORY}/../../packaging/ocf/mirror $action; done`,
      { timeoutMs: 300_000 },
    );
    expect(await examined(machine, a)).toMatchObject({ owner: null });
    await machine.powerCut();
  });

  it('in a cluster is judged by each node, on any kind of device, and is kept from another cluster', async () => {
    const shared = (size: string) => disk(size, { shared: true });
    const disks = { a: shared('16M'), b: shared('16M'), c: shared('16M'), log: shared('1M') };
    const modules = ['dm-delay', 'dm-flakey'];
    const cluster = await bootCluster(lab(), { machines: 2, modules, disks, votes: [2, 1], tokenMs: 8000 });
    // The second node uses the disks themselves.
    const [one, two] = await Promise.all([
      Rig.ofNode(cluster.node(1).machine, disks, ['a', 'b', 'log'], ''),
      Rig.ofNode(cluster.node(2).machine, disks, [], ''),
    ]);
    onTestFailed(() => {
      for (const node of [one, two]) console.log(node.singled.process.output().slice(-5000));
    });
    await one.ctl('create m /dev/mapper/a /dev/mapper/b --clustered --witness /dev/mapper/log');
    disks.c.write(0, disks.b.read());
    // Unlike `kill`, this keeps the disk below out of sight.
    await one.killLater('log');
    await expect.poll(async () => (await examined(one.machine, '/dev/mapper/a')).witness, SLOW).toBe('none');
    expect((await two.ctl('import m')).stderr).toContain(
      `${two.machine.device('c')} is left alone: it is an old copy of a leg`,
    );
    expect((await two.singled.status()).logs).toMatchObject([
      { inSyncCount: 22, legs: [{ state: 'complete' }, { state: 'complete' }] },
    ]);
    await refusesTablesByHand(two.machine);
    await two.ctl('down m');

    const { id, address } = cluster.node(2);
    await two.singled.stop('SIGTERM');
    await cluster.node(2).killCorosync('SIGTERM');
    const conf = corosyncConf({ nodes: [{ id, name: 'stranger', address }], tokenMs: 8000, twoNode: false });
    const renamed = await startCorosync(
      two.machine,
      conf.replace('cluster_name: lab', 'cluster_name: other'),
      '/',
    );
    expect(await refusal(two.machine, 'up m --dry-run')).toContain(
      'belongs to the cluster lab, and this node is in other',
    );
    renamed.kill('SIGTERM');
    await renamed.exited;

    // The two clusters have the same name.
    await startCorosync(two.machine, conf, '/');
    two.singled = await startClusterd(two.machine, { args: ['--log-level', 'info'] });
    for (const command of ['up m', 'destroy m --yes'])
      expect(await refusal(two.machine, command)).toContain('belongs to a cluster with other nodes');
    await one.ctl('down m');
    await two.ctl('up m --take-over');
    await two.ctl('down m');
    await two.ctl('up m');
    expect(await refusal(one.machine, 'up m')).toContain('belongs to a cluster with other nodes');
    await cluster.powerCut();
  });
});
