import { afterAll, beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, type Cluster, disk, legsEqual } from '../src/index.js';
import { lostWrites, type Writer } from './block-writer.js';
import { WAIT } from './cluster-rig.js';
import {
  ALL_THREE,
  becomesHot,
  devicesOfM,
  get,
  hotOf,
  output,
  put,
  readsFrom,
  readsOf,
} from './direct-rig.js';
import { Rig } from './legs-rig.js';
import { useLab } from './support.js';

/** Direct reads on the nodes of a cluster. Each test builds on the last. */
const lab = useLab({ isSequence: true });
const shared = (size: string) => disk(size, { shared: true });
const disks = { a: shared('4M'), b: shared('4M'), c: shared('4M'), log: shared('1M') };
let cluster: Cluster;
let first: Rig;
let second: Rig;

const onBoth = <T>(act: (rig: Rig) => Promise<T>) => Promise.all([first, second].map(act));
const declare = (rig: Rig, directReads: boolean, size = '3M') =>
  rig.declare(`legs = ["/dev/mapper/a", "/dev/mapper/b"]
    log = "/dev/mapper/log"\nclustered = true\nsize = "${size}"\ndirectReads = ${directReads}\n`);
const tell = () =>
  onTestFailed(() => {
    for (const rig of [first, second]) console.log(rig.singled.process.output().slice(-6000));
  });

async function restart(rig: Rig, meanwhile?: () => Promise<void>): Promise<void> {
  await rig.singled.stop('SIGKILL');
  await meanwhile?.();
  rig.singled = await startClusterd(rig.machine, { args: ['--log-level', 'info'] });
}

beforeAll(async () => {
  disks.a.randomize(1);
  cluster = await bootCluster(lab(), { machines: 2, disks, modules: ['dm-delay', 'dm-dust'] });
  const config = '[lazyClear]\nmilliseconds = 300\n';
  [first, second] = (await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'log'], config)),
  )) as [Rig, Rig];
  await Promise.all([declare(first, true), declare(second, false)]);
  for (const rig of [first, second]) await rig.ctl('up m');
});
afterAll(() => cluster?.powerCut());

describe('a clustered mirror with direct reads', () => {
  it('is read and written through the mirror until fencing is on', async () => {
    tell();
    const why = 'cluster.fencing is off';
    await first.machine.run(`echo 'directWrites = true' >>/etc/dmlog/mirrors.d/m.toml`);
    await first.ctl('adjust m');
    await expect.poll(() => hotOf(first), WAIT).toEqual({ bytes: 0, why });
    await expect.poll(() => readsOf(first), WAIT).toMatchObject({ path: 'indirect', why });
    await declare(first, true);
    await first.ctl('adjust m');
    for (const rig of [first, second]) {
      await rig.machine.run('cat >>/etc/dmlog/clusterd.toml', { input: '[cluster]\nfencing = "manual"\n' });
      await restart(rig);
    }
    await readsFrom(first, 'a', 'b');
  });

  it('is switched on node by node, and each reads what the other wrote', async () => {
    tell();
    await output(second, put(100, 'old'));
    expect(await output(first, get(100))).toBe('old');
    await declare(second, true);
    await second.ctl('adjust m');
    expect(await devicesOfM(second)).toEqual(ALL_THREE);
    await onBoth((rig) => readsFrom(rig, 'a', 'b'));
  });

  it('is not read from a leg that another node has lost', async () => {
    tell();
    await first.kill('a');
    await output(first, put(100, 'new'));
    // The second node still reaches that leg.
    expect(await output(second, `${get(100)}; ${get(100, 'a')}`)).toBe('new\nold');
    await onBoth((rig) => readsFrom(rig, 'b'));
    await first.heal('a');
    await onBoth((rig) => readsFrom(rig, 'b', 'a'));
    expect(await output(second, get(100, 'a'))).toBe('new');
  });

  it('grows, and each node reads directly what the other wrote to the new part', async () => {
    tell();
    const longer = `dmsetup table m-dmlog-writes | sed 's/^0 [0-9]*/0 ${first.sectors}/'`;
    for (const step of [`${longer} | dmsetup load`, 'dmsetup suspend --noflush', 'dmsetup resume'])
      await onBoth((rig) => output(rig, `${step} m-dmlog-writes`));
    await onBoth(async (rig) => {
      await declare(rig, true, '4M');
      await expect.poll(() => output(rig, 'blockdev --getsz /dev/mapper/m'), WAIT).toBe(`${rig.sectors}`);
      await rig.becomes('b a in sync');
      await readsFrom(rig, 'b', 'a');
    });
    await output(first, put(1000, 'grown'));
    expect(await output(second, `${get(1000)}; ${get(100)}`)).toBe('grown\nnew');
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('is read while the daemon of a node is away', async () => {
    tell();
    await restart(second, async () => expect(await output(second, get(100))).toBe('new'));
    await readsFrom(second, 'b', 'a');
  });

  it('has a bad sector of its first leg rewritten', async () => {
    tell();
    // Any node may make the copy, but only this node's write would mend a sector that dm-dust has spoilt.
    await second.ctl('down m');
    await output(
      first,
      `dmsetup load b --table "0 ${first.sectors} dust ${first.machine.device('b')} 0 512"; dmsetup resume b
      dmsetup message b 0 addbadblock 801; dmsetup message b 0 enable`,
    );
    expect(await output(first, get(100))).toBe('new');
    await expect
      .poll(async () => (await readsOf(first))?.repairs, WAIT)
      .toMatchObject([{ leg: 'b', isRunning: false, repairedSectors: 8 }]);
    expect(await output(first, get(100, 'b'))).toBe('new');
    await second.ctl('up m');
    await onBoth((rig) => readsFrom(rig, 'a', 'b'));
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('goes on with a leg that has a bad sector in its first page, when the other leg dies', async () => {
    tell();
    // dm-dust takes a flush for a write to sector 0, which would mend that one.
    await output(first, 'dmsetup message b 0 addbadblock 1');
    await first.kill('a');
    await output(first, put(100, 'alone'));
    expect(await output(second, get(100))).toBe('alone');
    await output(first, 'dmsetup message b 0 clearbadblocks');
    await first.heal('a');
    await onBoth((rig) => readsFrom(rig, 'b', 'a'));
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('has a hot extent given back when the other node repairs a region in it', async () => {
    tell();
    await first.machine.run(`echo 'directWrites = true' >>/etc/dmlog/mirrors.d/m.toml`);
    await first.ctl('adjust m');
    const writers: Writer[] = [];
    const writer = await first.write(writers, 2 ** 18);
    await expect.poll(() => hotOf(first), WAIT).toEqual({ bytes: disks.a.sizeBytes });
    disks.b.write(3 << 20, Buffer.alloc(4096, 'spoilt'));
    await second.ctl('scrub m --rate max --repair /dev/mapper/a');
    expect(disks.b.read(3 << 20, 4096).equals(disks.a.read(3 << 20, 4096))).toBe(true);
    await becomesHot(first);
    await writer.end();
    expect(lostWrites(disks.a, writers)).toEqual([]);
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('is read through the mirror by a node that is out of its group', async () => {
    tell();
    await cluster.node(2).killCorosync();
    await expect
      .poll(() => readsOf(second), WAIT)
      .toMatchObject({ path: 'indirect', why: expect.stringContaining('quorum') });
  });
});
