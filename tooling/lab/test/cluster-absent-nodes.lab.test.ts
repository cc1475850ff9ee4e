/** @module-tag long */

import type { DaemonStatus } from '@dmlog/control';
import { expect, it, onTestFinished } from 'vitest';
import { bootCluster, disk } from '../src/index.js';
import { areEqual } from './labelled-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const CONFIG = '[lazyClear]\nmilliseconds = 60000\n[cluster]\nfencing = "manual"\n';
const WRITE = 'dd if=/dev/urandom of=/dev/mapper/m bs=4k count=1 oflag=direct,sync';

it('the first start after a crash waits for the fencing of an absent node, and a clean start does not', async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('16M'), b: shared('16M'), c: shared('1M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, twoNode: true, modules: ['dm-delay'], disks });
  onTestFinished(() => cluster.powerCut());
  const rigs = await Promise.all(cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, [], CONFIG)));
  const [first, second] = rigs as [Rig, Rig];
  const unfenced = async () => ((await second.singled.status()) as DaemonStatus).logs[0]?.cluster?.unfenced;
  await first.ctl(`create m ${first.machine.device('a')} ${first.machine.device('b')} --clustered`);
  await first.machine.run(WRITE);
  // The second node has never been in the group, so it does not see this loss.
  await cluster.node(1).kill();

  const imported = second.ctl('import m');
  await expect.poll(unfenced, SLOW).toEqual([1]);
  await second.ctl('fenced 1');
  await imported;
  await second.ctl('wait m');
  expect(areEqual(disks.a, disks.b, 8 << 20)).toBe(true);

  await second.ctl('down m');
  await second.ctl('up m');
  await second.machine.run(WRITE);
  expect((await unfenced()) ?? []).toEqual([]);
});
