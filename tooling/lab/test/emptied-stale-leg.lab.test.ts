import type { DaemonStatus } from '@dmlog/control';
import { expect, it, onTestFinished } from 'vitest';
import { bootCluster, disk, legsEqual } from '../src/index.js';
import { type Disks, Rig, SLOW, writeBlock } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

async function boot(type: string, disks: Disks): Promise<Rig> {
  if (type === 'disk') return Rig.boot(lab(), disks, ['a', 'b', 'c']);
  const cluster = await bootCluster(lab(), { machines: 1, disks });
  onTestFinished(() => cluster.powerCut());
  return Rig.ofNode(cluster.node(1).machine, disks, ['a', 'b', 'c'], '');
}

it.for(['disk', 'clustered-disk'])(
  'a missing leg that returns empty is copied whole, and the other two stay complete: %s log',
  async (type) => {
    const shared = (size: string) => disk(size, { shared: true });
    const disks = { a: shared('8M'), b: shared('8M'), c: shared('8M'), log: shared('1M') };
    disks.a.randomize(1);
    const rig = await boot(type, disks);
    const { machine, singled: daemon } = rig;
    const create = () => machine.dmCreate('m', rig.table('a', 'b', 'c').replace('LVM-m disk', `U ${type}`));
    const legs = async () => ((await daemon.status()) as DaemonStatus).logs[0]?.legs?.map((leg) => leg.state);
    await create();
    await expect.poll(legs, SLOW).toEqual(['complete', 'complete', 'complete']);
    await rig.ctl('flush');
    await rig.kill('c');
    await machine.run(writeBlock(), { timeoutMs: SLOW.timeout });
    await expect.poll(legs, SLOW).toEqual(['complete', 'complete', 'missing']);
    await machine.dmRemove('m');

    disks.c.write(0, Buffer.alloc(disks.c.sizeBytes));
    await rig.heal('c');
    await daemon.set({ resyncRateMax: 4096 });
    await create();
    expect(await legs()).toEqual(['complete', 'complete', 'copying']);

    await rig.kill('a');
    await daemon.set({ resyncRateMax: 0 });
    await machine.run(writeBlock(), { timeoutMs: SLOW.timeout });
    await rig.becomes('b c in sync');
    await machine.dmRemove('m');
    expect(legsEqual(disks.b, disks.c)).toBe(true);
  },
);
