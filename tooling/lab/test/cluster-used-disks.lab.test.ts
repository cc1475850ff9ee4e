/** @module-tag long */

import type { DaemonStatus } from '@dmlog/control';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, type Cluster, type Disk, disk } from '../src/index.js';
import { DATA_AT } from './labelled-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const MIB = 1 << 20;
const UNTOUCHED_MIB = 40;

const shared = (size: string): Disk => disk(size, { shared: true });
const disks = { a: shared('64M'), b: shared('64M'), c: shared('64M'), log: shared('1M') };
const LEGS = ['a', 'b', 'c'] as const;

let cluster: Cluster;
let [writer, second, third] = [] as unknown as [Rig, Rig, Rig];

const pathOf = (name: string): string => writer.machine.device(name);
const write = ({ machine }: Rig, mib: number) =>
  machine.run(`dd if=/dev/urandom of=/dev/mapper/m bs=4k count=1 seek=${mib * 256} oflag=direct,sync`);
const writtenRegions = async (): Promise<number> =>
  JSON.parse((await second.ctl(`examine ${pathOf('a')} --json`)).stdout).writtenRegions;
const oldDataLeft = (): string[] =>
  LEGS.map((name) => disks[name].read(DATA_AT + UNTOUCHED_MIB * MIB, 1).toString());

async function scrubs(): Promise<void> {
  await second.ctl('wait m');
  expect((await second.ctl('scrub m --rate max')).stdout).toBe('m: all legs are equal\n');
}

beforeAll(async () => {
  for (const name of LEGS) disks[name].write(8 * MIB, Buffer.alloc(56 * MIB, name));
  cluster = await bootCluster(lab(), { machines: 3, modules: ['dm-delay'], disks });
  [writer, second, third] = (await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, [], '[cluster]\nfencing = "manual"\n')),
  )) as [Rig, Rig, Rig];
});
afterAll(() => cluster?.powerCut());

describe('a clustered mirror on disks that held other data', () => {
  it('needs no first copy, and has no difference in the regions that nodes write in part', async () => {
    await writer.ctl(`create m ${pathOf('a')} ${pathOf('b')} --clustered`);
    const [log] = (await writer.singled.status()).logs;
    expect(log).toMatchObject({ inSyncCount: 118, regionCount: 118 });
    for (const rig of [second, third]) await rig.ctl('import m');
    await Promise.all([write(writer, 10), write(second, 20), write(third, 20)]);
    await scrubs();
    expect([await writtenRegions(), oldDataLeft()]).toEqual([2, LEGS]);
  });

  it('gives a new leg only the regions that were written', async () => {
    await second.ctl(`leg replace m ${pathOf('b')} ${pathOf('c')}`);
    await write(third, 25);
    await scrubs();
    expect([await writtenRegions(), oldDataLeft()]).toEqual([3, LEGS]);
  });

  it('takes no other region for written after a node has lost its state', async () => {
    await third.singled.stop('SIGKILL');
    await third.machine.run('rm -r /run/dmlog/state');
    third.singled = await startClusterd(third.machine, { args: ['--log-level', 'info'] });
    await write(third, 27);
    await third.singled.process.waitFor('log destroyed by the kernel', SLOW.timeout);
    await scrubs();
    expect([await writtenRegions(), oldDataLeft()]).toEqual([4, LEGS]);
  });

  it('holds a first write until the lost writer is fenced', async () => {
    await cluster.node(1).kill();
    await expect
      .poll(async () => ((await second.singled.status()) as DaemonStatus).logs[0]?.cluster?.unfenced, SLOW)
      .toEqual([1]);
    const written = write(third, 30);
    // A command takes the node longer than a write would.
    await third.ctl('status', false);
    expect(await writtenRegions()).toBe(4);
    expect(disks.a.read(DATA_AT + 30 * MIB, 4096)).toEqual(Buffer.alloc(4096, 'a'));
    await second.ctl('fenced 1');
    await written;
    await scrubs();
    expect(await writtenRegions()).toBe(5);
  });
});
