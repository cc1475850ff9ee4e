/** @module-tag long */

import { expect, it, onTestFinished } from 'vitest';
import { bootCluster, disk, type Machine } from '../src/index.js';
import { BLOCK_BYTES, interleaved, lostWrites, type Writer } from './block-writer.js';
import { get, output, put } from './direct-rig.js';
import { FINE_GRAINED, LabelledRig } from './labelled-rig.js';
import { DMLOGCTL, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();
const MIB = 1 << 20;
/** At 32 GiB, whose region is in the third block of the log. */
const FAR_BLOCK = 1 << 23;

const mibOf = async (machine: Machine): Promise<number> =>
  Number((await machine.run('blockdev --getsize64 /dev/mapper/m')).stdout) / MIB;

const writtenRegionsOf = async (machine: Machine): Promise<number> =>
  JSON.parse((await machine.run(`${DMLOGCTL} examine --json ${machine.device('b')}`)).stdout).writtenRegions;

it('a labelled mirror grows under writes, copies nothing, and keeps its size after a power cut', async () => {
  const disks = { a: disk('40G'), b: disk('48G'), system: disk('8M'), copy: disk('2M') };
  const rig = await LabelledRig.boot(lab(), disks, FINE_GRAINED);
  const { machine } = rig;
  await rig.ctl(`create m ${machine.device('a')} ${machine.device('b')} --size 2304K`);
  const writers: Writer[] = [];
  const writer = await rig.write(writers, 2 * MIB);
  expect((await rig.ctl('grow m --size 41G', false)).stderr).toContain('has no room for more');
  expect((await rig.ctl('grow m')).stdout).toContain('m has grown from');
  expect(await mibOf(machine)).toBe(40 * 1024 - 5);
  await writer.more(20);
  await writer.end();
  await machine.run(`${put(FAR_BLOCK, 'grown')}; sync`);
  expect(rig.errors()).toEqual([]);
  await machine.powerCut();

  const next = await LabelledRig.boot(lab(), disks, FINE_GRAINED);
  onTestFinished(() => next.machine.powerCut());
  await next.ctl('up m');
  await next.ctl('wait m');
  expect((await next.machine.run(get(FAR_BLOCK))).stdout).toBe('grown\n');
  expect(lostWrites(await next.readBack(), writers)).toEqual([]);
  expect(await writtenRegionsOf(next.machine)).toBeLessThan(12);
  expect((await next.ctl('scrub m --rate max')).stdout).toBe('m: all legs are equal\n');
});

it('one command grows a labelled mirror on both nodes, under their writes', async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('40G'), b: shared('40G'), c: shared('2M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, twoNode: true, modules: ['dm-delay'], disks });
  onTestFinished(() => cluster.powerCut());
  const config = `${FINE_GRAINED}[cluster]\nfencing = "manual"\n`;
  const rigs = await Promise.all(cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, [], config)));
  const [first, second] = rigs as [Rig, Rig];
  await first.ctl(`create m ${first.machine.device('a')} ${first.machine.device('b')} --clustered --size 4M`);
  await second.ctl('import m');
  const writers: Writer[] = [];
  for (const [i, rig] of rigs.entries())
    await rig.writeShare(writers, interleaved(MIB / BLOCK_BYTES, 2, i + 1), i + 1);
  await second.ctl('grow m --size 36G');
  await expect
    .poll(() => Promise.all(rigs.map(({ machine }) => mibOf(machine))), SLOW)
    .toEqual([36_864, 36_864]);
  await Promise.all(writers.map((writer) => writer.more(20)));
  await Promise.all(writers.map((writer) => writer.end()));
  await output(second, put(FAR_BLOCK, 'grown'));
  await first.ctl('down m');
  await first.ctl('up m');
  expect(await output(first, get(FAR_BLOCK))).toBe('grown');
  await output(
    first,
    `dd if=/dev/mapper/m of=${first.machine.device('c')} bs=1M count=2 iflag=direct oflag=direct`,
  );
  expect(lostWrites(disks.c, writers)).toEqual([]);
  expect(await writtenRegionsOf(first.machine)).toBeLessThan(12);
  expect(rigs.map((rig) => rig.errors())).toEqual([[], []]);
});
