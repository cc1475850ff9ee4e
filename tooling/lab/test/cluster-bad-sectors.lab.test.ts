import type { DaemonStatus } from '@dmlog/control';
import { expect, it, onTestFinished } from 'vitest';
import { bootCluster, type ClusterNode, disk } from '../src/index.js';
import { dirtyRegions, readImageState } from '../src/region-map.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const DECLARATION = `legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
regionSize = "512K"
clustered = true
`;

const shared = (size: string) => disk(size, { shared: true });

// One node: any node may make the copy, but only this node's write mends a sector that dm-dust has spoilt.
it('clusterd rewrites a sector that a read has met, without direct reads or fencing', async () => {
  const disks = { a: shared('16M'), b: shared('16M'), c: shared('16M'), log: shared('1M') };
  disks.a.randomize(1);
  const data = disks.a.read();
  const cluster = await bootCluster(lab(), { machines: 1, disks, modules: ['dm-dust'] });
  onTestFinished(() => cluster.powerCut());
  const [{ machine }] = cluster.nodes as [ClusterNode];
  const rig = await Rig.ofNode(machine, disks, ['a', 'b', 'log'], '');
  const log = async () => ((await rig.singled.status()) as DaemonStatus).logs[0];
  await rig.declare(DECLARATION);
  await rig.ctl('up m');
  await expect.poll(log, SLOW).toMatchObject({ legs: [{ state: 'complete' }, { state: 'complete' }] });
  // The leg is dropped, and its return would copy what is dirty on the image.
  await expect.poll(() => dirtyRegions(readImageState(disks.log)), SLOW).toEqual([]);

  await rig.spoil('a', 20_001);
  await machine.run('dd if=/dev/mapper/m of=/dev/null bs=1M iflag=direct');
  await expect
    .poll(async () => (await log())?.repairs, SLOW)
    .toEqual([{ leg: 'a', isRunning: false, repairedSectors: 8, lostSectors: 0 }]);
  expect(await rig.canRead('a')).toBe(true);
  expect([disks.a, disks.b].map((leg) => leg.read().equals(data))).toEqual([true, true]);
});
