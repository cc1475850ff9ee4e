/** @module-tag long */

import { expect, it, onTestFinished } from 'vitest';
import { bootCluster, type Disk, disk, type Machine } from '../src/index.js';
import { DATA_AT, FINE_GRAINED, LabelledRig, withoutReloads } from './labelled-rig.js';
import { DMLOGCTL, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const MIB = 1 << 20;
const [EARLY_MIB, LATE_MIB, UNUSED_MIB] = [2, 8, 12];

const write = (machine: Machine, mib: number) =>
  machine.run(`yes | dd of=/dev/mapper/m bs=4k count=1 seek=${mib * 256} iflag=fullblock oflag=direct`);
const startOf = (leg: Disk, mib: number): string => leg.read(DATA_AT + mib * MIB, 1).toString();
const contentOf = (leg: Disk): string[] => [EARLY_MIB, LATE_MIB, UNUSED_MIB].map((mib) => startOf(leg, mib));

/** A disk whose old data shows which regions were not copied to it. */
function usedDisk(shared = false): Disk {
  const used = disk('20M', { shared });
  used.write(DATA_AT + MIB, Buffer.alloc(14 * MIB, 'c'));
  return used;
}

/** Writes a region for the first time, while the daemon of `holder` cannot reload its table. */
async function writesBesideFailedCopy(writer: Machine, holder: Machine, failCopy: () => Promise<unknown>) {
  const events = async () =>
    Number((await writer.run('dmsetup info -c --noheadings -o events m-dmlog-writes')).stdout);
  let written: Promise<unknown> | undefined;
  await withoutReloads(holder, async () => {
    const before = await events();
    await failCopy();
    written = write(writer, LATE_MIB);
    // The kernel raises an event when its FLUSH fails.
    await expect.poll(events, SLOW).toBeGreaterThan(before);
  });
  await written;
}

async function writtenRegionsOf(machine: Machine, path: string): Promise<number> {
  return JSON.parse((await machine.run(`${DMLOGCTL} examine ${path} --json`)).stdout).writtenRegions;
}

it('a leg whose copy of the log fails gets no first write, so a forced start copies only written regions', async () => {
  const [a, b, c] = [disk('20M'), disk('20M'), usedDisk()];
  const rig = await LabelledRig.boot(lab(), { a, b, c }, FINE_GRAINED);
  const { machine } = rig;
  onTestFinished(() => machine.powerCut());
  await rig.wrap('a', 'b');
  await rig.ctl('create m /dev/mapper/a /dev/mapper/b');
  await write(machine, EARLY_MIB);
  await writesBesideFailedCopy(machine, machine, () => rig.killPart('a', 'log'));
  await rig.becomes('complete', 'missing');
  expect([a, b].map((leg) => startOf(leg, LATE_MIB))).toEqual(['\0', 'y']);
  await rig.ctl('down m');
  await rig.kill('b');
  await rig.heal('a');

  await rig.ctl('up m --force --wait 0');
  await rig.ctl(`leg add m ${machine.device('c')}`);
  expect((await rig.ctl('scrub m --rate max', false)).stdout).toContain('all legs are equal');
  expect([await writtenRegionsOf(machine, '/dev/mapper/a'), contentOf(c)]).toEqual([1, ['y', 'c', 'c']]);
});

it("the same holds for another node than the cluster's writer", async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('20M'), b: shared('20M'), c: usedDisk(true), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, modules: ['dm-delay', 'dm-flakey'], disks });
  onTestFinished(() => cluster.powerCut());
  const config = `${FINE_GRAINED}[cluster]\nfencing = "manual"\n`;
  const [first, second] = (await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, [], config)),
  )) as [Rig, Rig];
  const paths = new LabelledRig(first.machine, first.singled, disks);
  await paths.wrap('a', 'b');
  await first.ctl('create m /dev/mapper/a /dev/mapper/b --clustered');
  await second.ctl('import m');
  await write(second.machine, EARLY_MIB);
  await writesBesideFailedCopy(second.machine, first.machine, () => paths.killPart('a', 'log'));
  expect([disks.a, disks.b].map((leg) => startOf(leg, LATE_MIB))).toEqual(['\0', 'y']);
  for (const rig of [second, first]) await rig.ctl('down m');
  await paths.kill('b');
  await paths.heal('a');

  await first.ctl('up m --force --wait 0');
  await first.ctl(`leg add m ${first.machine.device('c')}`);
  expect([await writtenRegionsOf(first.machine, '/dev/mapper/a'), contentOf(disks.c)]).toEqual([
    1,
    ['y', 'c', 'c'],
  ]);
});
