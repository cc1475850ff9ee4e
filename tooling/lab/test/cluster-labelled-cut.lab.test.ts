/** @module-tag long */

import type { DaemonStatus } from '@dmlog/control';
import { expect, it, onTestFinished } from 'vitest';
import { bootCluster, disk } from '../src/index.js';
import { areEqual, DATA_AT } from './labelled-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const MIB = 1 << 20;

it('two nodes that are cut from each other leave the labels and the log alone until one is fenced', async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('16M'), b: shared('16M'), c: shared('1M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, twoNode: true, modules: ['dm-delay'], disks });
  onTestFinished(() => cluster.powerCut());
  const rigs = await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, [], '[cluster]\nfencing = "manual"\n')),
  );
  const [first, second] = rigs as [Rig, Rig];
  const [a, b] = ['a', 'b'].map((name) => first.machine.device(name));
  await first.ctl(`create m ${a} ${b} --clustered`);
  await second.ctl('import m');
  await second.ctl('wait m');
  const heads = () => Buffer.concat([disks.a.read(0, DATA_AT), disks.b.read(0, DATA_AT)]);
  const before = heads();

  await cluster.node(2).cut();
  const unfenced = async ({ singled }: Rig) =>
    ((await singled.status()) as DaemonStatus).logs[0]?.cluster?.unfenced;
  await expect.poll(() => Promise.all(rigs.map(unfenced)), SLOW).toEqual([[2], [1]]);
  const written = second.machine.run(
    `yes | dd of=/dev/mapper/m bs=4k count=1 seek=${MIB / 4096} iflag=fullblock oflag=direct,sync`,
  );
  // A command takes a node longer than a write of the log would.
  await Promise.all(rigs.map((rig) => rig.ctl('status', false)));
  expect(heads().equals(before)).toBe(true);

  await cluster.node(1).kill();
  await second.ctl('fenced 1');
  await written;
  expect(disks.a.read(DATA_AT + MIB, 4).toString()).toBe('y\ny\n');
  expect(areEqual(disks.a, disks.b, 8 * MIB)).toBe(true);
  expect(heads().equals(before)).toBe(false);
});
