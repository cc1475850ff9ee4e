/** @module-tag long */

import { readImageRecord } from '@dmlog/log';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { bootCluster, type Cluster, disk } from '../src/index.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** Commands that would lose data of a clustered mirror. Each case builds on the last. */
const lab = useLab({ isSequence: true });

const M = '/dev/mapper';
const DECLARATION = `legs = ["${M}/a", "${M}/b"]\nlog = "${M}/log"\nclustered = true\nwaitSeconds = 0\n`;
const shared = (size: string) => disk(size, { shared: true });
const disks = { a: shared('4M'), b: shared('4M'), c: shared('4M'), log: shared('1M') };
let cluster: Cluster;
let one: Rig;
let two: Rig;

const refuses = async (rig: Rig, command: string, code: number, message: RegExp) =>
  expect(await rig.ctl(command, false)).toMatchObject({ code, stderr: expect.stringMatching(message) });

beforeAll(async () => {
  disks.a.randomize(1);
  cluster = await bootCluster(lab(), { machines: 2, disks, modules: ['loop'] });
  const rigOf = (id: number) => Rig.ofNode(cluster.node(id).machine, disks, ['a', 'b', 'c', 'log'], '');
  [one, two] = await Promise.all([rigOf(1), rigOf(2)]);
  for (const rig of [one, two]) await rig.declare(DECLARATION);
  await one.ctl('up m');
  await vi.waitUntil(() => one.isWhole(), SLOW);
});
afterAll(() => cluster.powerCut());

it('a disk with larger sectors, or a write-protected one, becomes no leg', async () => {
  await one.machine.run(`set -e; truncate -s 4M /run/large; blockdev --setro ${M}/c
    dmsetup create large --uuid LARGE --table "0 8192 linear $(losetup -f --show -b 4096 /run/large) 0"`);
  await refuses(one, `leg replace ${M}/m ${M}/b ${M}/large`, 64, /logical sectors of 4096 bytes/);
  await refuses(one, `leg add m ${M}/c`, 64, /write-protected/);
});

it('a leg that a node has used without the mirror keeps all nodes out until one leg is copied', async () => {
  await two.machine.run(`set -e; dmsetup create holder --table "0 8192 linear ${M}/b 0"
    echo bare | dd of=${M}/holder bs=1M seek=3 conv=fsync`);
  await refuses(
    two,
    'up m',
    71,
    /b is in use by holder.*No node starts it.*take the mirror down on all nodes/,
  );
  await two.machine.run('dmsetup remove holder');
  expect(await one.ctl('doctor', false)).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/problem +the legs of m may differ: \S+b was in use by holder on /),
  });
  // The log is live on the other node, where nothing would be copied.
  await refuses(two, `up m --from ${M}/b`, 75, /another node has it/);
  expect(await two.look()).toBe('-');
  await one.ctl('down m');
  await refuses(one, 'up m', 75, /b was in use by holder/);
  // The choice on this node also holds for the node that found the leg.
  await one.ctl(`up m --from ${M}/b`);
  await two.ctl('up m');
  for (const rig of [one, two]) await rig.becomes('b a in sync');
  await vi.waitUntil(() => two.isWhole(), SLOW);
  for (const rig of [one, two]) await rig.ctl('down m');
  expect(
    disks.a
      .read()
      .subarray(3 << 20, (3 << 20) + 4)
      .toString(),
  ).toBe('bare');
});

it('a leg that is in use while the mirror is down everywhere keeps all nodes from believing the log', async () => {
  await two.machine.run(`set -e; dmsetup create holder --table "0 8192 linear ${M}/a 0"
    echo once | dd of=${M}/holder bs=1M seek=2 conv=fsync`);
  await refuses(two, 'up m', 71, /a is in use by holder/);
  await refuses(one, 'up m', 75, /a was in use by holder/);
  // For tables by hand, and older tools.
  const recorded = readImageRecord(disks.log.read(0, 512))?.devices;
  expect(recorded?.map(({ staleSince }) => staleSince !== null)).toEqual([true, true]);
  await two.machine.run('dmsetup remove holder');
  await one.ctl(`up m --from ${M}/a`);
  await two.ctl('up m');
  for (const rig of [one, two]) await rig.becomes('a b in sync');
  await vi.waitUntil(() => one.isWhole(), SLOW);
  for (const rig of [two, one]) await rig.ctl('down m');
  expect(disks.b.read(2 << 20, 4).toString()).toBe('once');
});

it('a blank disk with the id of a leg is not taken for that leg', async () => {
  const data = disks.b.read();
  await one.machine.run(
    `dmsetup load b --table "0 8192 linear ${one.machine.device('c')} 0" && dmsetup resume b`,
  );
  expect((await one.ctl('up m')).stderr).toContain('b has the id of a leg of m, but not its data');
  await one.ctl(`leg add m ${M}/b`);
  expect([disks.a, disks.c].map((leg) => leg.read().equals(data))).toEqual([true, true]);
});
