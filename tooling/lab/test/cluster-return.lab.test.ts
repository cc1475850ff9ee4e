/** @module-tag long */

import { expect, it } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, disk } from '../src/index.js';
import { areEqual, DATA_AT } from './labelled-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const WRITTEN_MIB = 8;

it.for([
  ['no leg', []],
  ['both legs', ['a', 'b']],
] as const)(
  'resyncs only what a node wrote that left while the daemon was down, with %s out of its reach',
  async ([, unreachable]) => {
    const shared = (size: string) => disk(size, { shared: true });
    const disks = { a: shared('64M'), b: shared('64M'), c: shared('1M'), log: shared('1M') };
    const cluster = await bootCluster(lab(), { machines: 2, modules: ['dm-delay', 'dm-flakey'], disks });
    const nodeOf = (id: number) => Rig.ofNode(cluster.node(id).machine, disks, ['a', 'b'], '');
    const [returning, leaving] = await Promise.all([nodeOf(1), nodeOf(2)]);
    await returning.ctl('create m /dev/mapper/a /dev/mapper/b --clustered');
    await leaving.ctl('import m');

    await returning.singled.stop('SIGKILL');
    const write = (device: string, mib: number) =>
      leaving.machine.run(
        `dd if=/dev/urandom of=${device} bs=4k count=1 seek=${mib * 256} oflag=direct,sync`,
      );
    await write('/dev/mapper/m', WRITTEN_MIB);
    await leaving.ctl('down m');
    // As if the write had reached only one leg.
    await write('/dev/mapper/b', WRITTEN_MIB + (DATA_AT >> 20));
    const areLegsEqual = () => areEqual(disks.a, disks.b, 2 * WRITTEN_MIB * 2 ** 20);
    expect(areLegsEqual()).toBe(false);

    for (const leg of unreachable) await returning.fail(leg);
    returning.singled = await startClusterd(returning.machine, { args: ['--log-level', 'info'] });
    const up = leaving.ctl('up m');
    await returning.singled.process.waitFor('this node takes part in the log', SLOW.timeout);
    for (const leg of unreachable) await returning.heal(leg);
    await up;
    await expect.poll(areLegsEqual, SLOW).toBe(true);
    expect(JSON.parse((await returning.ctl('examine /dev/mapper/a --json')).stdout).writtenRegions).toBe(1);
    await cluster.powerCut();
  },
);
