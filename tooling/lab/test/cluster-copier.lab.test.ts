import type { DaemonStatus } from '@dmlog/control';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, type Cluster, disk, legsEqual, regionsThatDiffer } from '../src/index.js';
import { BLOCK_BYTES, interleaved, lostWrites, type Writer } from './block-writer.js';
import { type Leg, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** clusterd copies the regions of a clustered mirror itself. Each case builds on the last. */
const lab = useLab({ isSequence: true });

const MIB = 2 ** 20;
const REGIONS = 32;
const DECLARATION = `legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
regionSize = "512K"
uuid = "LVM-m"
clustered = true
waitSeconds = 0
`;

const shared = (size: string) => disk(size, { shared: true });
const disks = { a: shared('16M'), b: shared('16M'), c: shared('16M'), log: shared('1M') };
let cluster: Cluster;
let nodes: [Rig, Rig];

const onAll = <T>(act: (rig: Rig, index: number) => Promise<T>) => Promise.all(nodes.map(act));
const log = async () => (await nodes[0].singled.status()).logs[0];
const legs = async () => (await log())?.legs?.map(({ name, state }) => `${name} ${state}`);
const limit = (resyncRateMax: number) => onAll((rig) => rig.singled.set({ resyncRateMax }));
const whole = (...names: Leg[]) => expect.poll(legs, SLOW).toEqual(names.map((name) => `${name} complete`));

beforeAll(async () => {
  disks.a.randomize(1);
  cluster = await bootCluster(lab(), { machines: 2, disks, modules: ['dm-dust', 'dm-flakey'] });
  nodes = (await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'c', 'log'], '')),
  )) as [Rig, Rig];
  await onAll((rig) => rig.declare(DECLARATION));
});
afterAll(() => cluster?.powerCut());

describe('a rebuild in a cluster', () => {
  it('keeps its limit, goes on idle under the next daemon, and raises an event at its end', async () => {
    const [first] = nodes;
    await limit(1);
    await first.ctl('up m');
    await expect.poll(async () => (await log())?.inSyncCount, SLOW).toBe(2);
    await first.machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=4k count=1 seek=2304 oflag=direct');
    expect(disks.b.read(9 * MIB, MIB / 2).equals(disks.a.read(9 * MIB, MIB / 2))).toBe(true);
    expect(await log()).toMatchObject({ inSyncCount: 3, recovering: 2 });
    await first.singled.stop('SIGKILL');
    first.singled = await startClusterd(first.machine, { args: ['--log-level', 'info'] });
    await first.machine.run('dmsetup wait --noflush m 0', { timeoutMs: SLOW.timeout });
    await whole('a', 'b');
    expect(legsEqual(disks.a, disks.b)).toBe(true);
    await nodes[1].ctl('up m');
  });

  it('takes each block from a leg that can read it', async () => {
    const data = disks.a.read();
    await onAll((rig) => rig.spoil('a', 7 * 2048 + 8));
    await onAll((rig) => rig.spoil('b', 7 * 2048 + 900));
    await limit(0);
    await nodes[0].ctl('leg add m /dev/mapper/c --force');
    await whole('a', 'c', 'b');
    expect([disks.a, disks.b, disks.c].map((leg) => leg.read().equals(data))).toEqual([true, true, true]);
    const rewritten = nodes.flatMap(({ singled }) => singled.lines().flatMap(({ leg }) => leg ?? []));
    expect(rewritten).toEqual(['a']);
    const counted = await onAll(
      async ({ singled }) => ((await singled.status()) as DaemonStatus).logs[0]?.repairs ?? [],
    );
    expect(counted.flat()).toMatchObject([{ leg: 'a', isRunning: false }]);
    expect(nodes.flatMap((rig) => rig.errors())).toEqual([]);
    for (const leg of ['a', 'b'] as const) await onAll((rig) => rig.heal(leg));
  });

  it('skips a block that no leg can read, and names it until it is written', async () => {
    const lost = async () =>
      (await onAll((rig) => rig.singled.status())).flatMap(
        (status) => (status as DaemonStatus).logs[0]?.lostBlocks ?? [],
      );
    await nodes[0].ctl('leg remove m /dev/mapper/c');
    await whole('a', 'b');
    disks.c.randomize(3);
    for (const leg of ['a', 'b'] as const) await onAll((rig) => rig.spoil(leg, 5000));
    await nodes[0].ctl('leg add m /dev/mapper/c --force');
    await whole('a', 'c', 'b');
    expect(regionsThatDiffer(disks.a, disks.c, 4096, 4096)).toEqual([625]);
    expect(await lost()).toEqual([{ sector: 5000, sectors: 8 }]);
    // Each node has bad sectors of its own, and only its own write mends them.
    await nodes[1].machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=4k count=1 seek=625 oflag=direct');
    for (const leg of ['a', 'b'] as const) await onAll((rig) => rig.heal(leg));
    await expect.poll(lost, SLOW).toEqual([]);
  });

  it('drops a target that fails under writes to regions that it lacks', async () => {
    await nodes[0].ctl('leg remove m /dev/mapper/c');
    await whole('a', 'b');
    disks.c.randomize(4);
    await limit(1);
    await nodes[0].ctl('leg add m /dev/mapper/c --force --no-wait');
    await onAll((rig) => rig.becomes(/^a c b$/));
    await onAll(({ machine, sectors }, i) =>
      machine.run(
        `dmsetup load c --table "0 ${sectors} flakey ${machine.device('c')} 0 0 3600 1 error_writes" && dmsetup resume c
        dd if=/dev/zero of=/dev/mapper/m bs=1M count=1 seek=${14 + i} oflag=direct`,
      ),
    );
    await expect.poll(legs, SLOW).toEqual(['a complete', 'b complete', 'c missing']);
    for (const leg of [disks.a, disks.b])
      expect(leg.read(14 * MIB, 2 * MIB).equals(Buffer.alloc(2 * MIB))).toBe(true);
    await limit(0);
    await onAll((rig) => rig.heal('c'));
    await whole('a', 'c', 'b');
    expect(legsEqual(disks.a, disks.c)).toBe(true);
  });

  it('goes on from the second leg if the first dies, while both nodes write and read', async () => {
    await nodes[0].ctl('leg remove m /dev/mapper/c');
    await whole('a', 'b');
    disks.c.randomize(2);
    await limit(1);
    await nodes[0].ctl('leg add m /dev/mapper/c --force --no-wait');
    await onAll((rig) => rig.becomes(/^a c b$/));
    const writers: Writer[] = [];
    for (const [i, rig] of nodes.entries())
      await rig.writeShare(writers, interleaved((4 * MIB) / BLOCK_BYTES, 2, i + 1), i + 1);
    expect((await log())?.inSyncCount).toBeLessThan(REGIONS / 2);
    const data = disks.a.read(12 * MIB, MIB);
    // The read is the first to meet the dead leg, in a region that the new leg lacks.
    const { machine, sectors } = nodes[1];
    const read = await machine.run(
      `dmsetup load a --table "0 ${sectors} flakey ${machine.device('a')} 0 0 3600" && dmsetup resume a
      dd if=/dev/mapper/m bs=1M skip=12 count=1 iflag=direct status=none | base64 -w0`,
    );
    expect(Buffer.from(read.stdout, 'base64').equals(data)).toBe(true);
    await nodes[0].fail('a');
    await onAll((rig) => rig.becomes(/^b c/));
    await Promise.all(writers.map((writer) => writer.more(20)));
    await limit(0);
    await expect.poll(legs, SLOW).toEqual(['b complete', 'c complete', 'a missing']);
    await Promise.all(writers.map((writer) => writer.end()));
    expect(lostWrites(disks.c, writers)).toEqual([]);
    expect(legsEqual(disks.b, disks.c)).toBe(true);
  });
});
