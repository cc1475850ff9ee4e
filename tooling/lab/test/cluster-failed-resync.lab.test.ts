/** @module-tag long */

import { expect, it } from 'vitest';
import { bootCluster, disk, legsEqual } from '../src/index.js';
import { Rig } from './legs-rig.js';
import { startLoad } from './resync-load.js';
import { useLab } from './support.js';

/** A leg of a clustered mirror dies during a resync, while programs on both nodes write and call fsync. */
const lab = useLab();

it('writes go on with the first leg, on all nodes', async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('32M'), b: shared('32M'), c: shared('1M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, disks, modules: ['dm-flakey', 'dm-delay'] });
  const nodes = await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'log'], '')),
  );
  const onAll = <T>(act: (rig: Rig, index: number) => Promise<T>) => Promise.all(nodes.map(act));
  await onAll((rig) => rig.delay('b', 500));
  // Only the regions that programs wait for are copied.
  await onAll((rig) => rig.singled.set({ resyncRateMax: 1 }));
  for (const rig of nodes)
    await rig.machine.dmCreate(
      'm',
      rig.table('a', 'b').replace(/disk \S+ 1024/, 'clustered-disk /dev/mapper/log 256'),
    );
  const endLoads = await onAll((rig, index) =>
    startLoad(
      rig,
      [3, 11, 19, 27].map((mib) => mib + 4 * index),
    ),
  );
  expect(await nodes[0]?.look()).toBe('a b');
  await onAll((rig) => rig.failWrites('b'));
  await onAll((rig) => rig.becomes(/^a a/));
  await onAll((rig) => rig.singled.set({ resyncRateMax: 0 }));
  await Promise.all(endLoads.map((end) => end()));
  await onAll((rig) => rig.heal('b'));
  await onAll((rig) => rig.becomes('a b in sync'));
  expect(legsEqual(disks.a, disks.b)).toBe(true);
  await cluster.powerCut();
});
