/** @module-tag long */

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PATIENT_TOKEN_MS } from '../src/cluster.js';
import { bootCluster, type Cluster, disk, legsEqual, regionsThatDiffer } from '../src/index.js';
import { BLOCK_BYTES } from './block-writer.js';
import { Rig, SharedMirror, timed, WAIT } from './cluster-rig.js';
import { useLab } from './support.js';

/** A leg that two nodes share loses its cache, and says so to one of them, once. */
const lab = useLab();

const REGION_SECTORS = 32;
const REGION_BLOCKS = (REGION_SECTORS * 512) / BLOCK_BYTES;
const REGIONS = 512;
const LEG_SECTORS = REGIONS * REGION_SECTORS;
/** No daemon flushes the legs until the test shortens this time. */
const DAEMON = { args: ['--lazy-clear-ms', '3600000'] };
const FLUSH_SOON = { lazyClearMs: 300 };

describe('a mirror on two machines, one leg of which fails one flush', () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { leg0: shared('8M'), leg1: shared('8M'), log: shared('1M') };
  const mirror = new SharedMirror({
    name: 'm',
    disks,
    regionSectors: REGION_SECTORS,
    regions: REGIONS,
    // The legs are equal: zeros.
    nosync: true,
    holdable: true,
  });
  let cluster: Cluster;
  let rig: Rig;

  beforeAll(async () => {
    cluster = await bootCluster(lab(), {
      machines: 2,
      votes: [2, 1],
      disks,
      modules: ['dm-flakey'],
      tokenMs: PATIENT_TOKEN_MS,
    });
    rig = await Rig.start(cluster, DAEMON);
    for (const id of [1, 2]) await mirror.create(rig.machine(id));
  });
  afterAll(() => cluster?.powerCut());

  /** What this machine has below the mirror's second leg. */
  const putBelow = async (id: number, table: (below: string) => string) => {
    const machine = rig.machine(id);
    await machine.dmReload('m-leg1', table(machine.device(disks.leg1)));
    await machine.dmResume('m-leg1');
  };
  const writeRegion = async (id: number, region: number) => {
    await (await rig.write(id, mirror, { first: region * REGION_BLOCKS, step: 1, count: 1 }, 1)).done();
  };
  const differing = () => regionsThatDiffer(disks.leg0, disks.leg1, mirror.regionBytes, REGIONS);

  it('has every region dirty that the leg may have lost, whoever wrote it, until the tables were exchanged', async () => {
    const [mine, others] = [100, 200];
    await writeRegion(1, mine);
    await writeRegion(2, others);
    await putBelow(1, (below) => `0 ${LEG_SECTORS} flakey ${below} 0 0 3600 1 error_writes`);
    await rig.daemon(1).set(FLUSH_SOON);
    const said = () => JSON.stringify(rig.daemon(1).lines());
    await expect.poll(() => said().includes('A LEG MAY HAVE LOST WRITES'), WAIT).toBe(true);
    await putBelow(1, (below) => `0 ${LEG_SECTORS} linear ${below} 0`);
    // What it had in its cache.
    for (const region of [mine, others])
      disks.leg1.write(region * mirror.regionBytes, Buffer.alloc(BLOCK_BYTES));
    expect(differing()).toEqual([mine, others]);
    // Node 2 flushes well and clears what it wrote.
    expect(await rig.marks(1, mirror, 2)).toBe(1);
    await rig.daemon(2).set(FLUSH_SOON);
    await expect.poll(() => rig.marks(1, mirror, 2), WAIT).toBe(0);
    await rig.agree([1, 2], mirror);
    expect(mirror.dirtyOnImage()).toEqual([mine, others]);

    await mirror.reload(rig.machine(1));
    // The other node's table clusterd exchanges by itself.
    await timed('copied', rig.settled([1, 2], mirror));
    expect(legsEqual(disks.leg0, disks.leg1)).toBe(true);
    expect(rig.lostWrites(mirror)).toEqual([]);
    await expect.poll(() => mirror.dirtyOnImage(), WAIT).toEqual([]);
  });

  /** Node 1 writes the region. The leg loses it, and tells an fsync of node 2, whose daemon is dead. */
  async function loseUnheard(region: number): Promise<void> {
    await rig.daemon(1).set({ lazyClearMs: 3_600_000 });
    // A kernel that has heard that all is in sync flushes without its daemon.
    await rig.machine(2).run('sync /dev/mapper/m; sync /dev/mapper/m');
    await writeRegion(1, region);
    await rig.daemon(2).stop('SIGKILL');
    await putBelow(2, (below) => `0 ${LEG_SECTORS} flakey ${below} 0 0 3600 1 error_writes`);
    const events = async () => (await rig.machine(2).run('dmsetup info -c --noheadings -o events m')).stdout;
    const before = await events();
    await rig.machine(2).start('sync /dev/mapper/m');
    await expect.poll(events, WAIT).not.toBe(before);
    await putBelow(2, (below) => `0 ${LEG_SECTORS} linear ${below} 0`);
    disks.leg1.write(region * mirror.regionBytes, Buffer.alloc(BLOCK_BYTES));
    expect(differing()).toEqual([region]);
    const flushes = async () => (await rig.daemon(1).status()).logs[0]?.legFlushes ?? 0;
    const flushed = await flushes();
    await rig.daemon(1).set(FLUSH_SOON);
    await expect.poll(flushes, WAIT).toBeGreaterThan(flushed);
  }

  /** Either node may copy the region, and keeps it marked until its next flush. A restarted daemon has none due. */
  async function settled(ids: readonly number[]): Promise<void> {
    for (const id of ids) await rig.daemon(id).set(FLUSH_SOON);
    await rig.settled(ids, mirror);
  }

  /** The node finds out, and its next table has the region copied. */
  async function expectCopied(id: number, ids: readonly number[]): Promise<void> {
    await expect
      .poll(async () => (await rig.daemon(id).status()).logs[0]?.needsTable, WAIT)
      .toBe('lost-writes');
    await mirror.reload(rig.machine(id));
    await settled(ids);
    expect(differing()).toEqual([]);
    expect(rig.lostWrites(mirror)).toEqual([]);
    await expect.poll(() => mirror.dirtyOnImage(), WAIT).toEqual([]);
  }

  it('keeps a region dirty until the daemon of each node is back, and has checked its legs', async () => {
    await loseUnheard(300);
    await rig.startDaemon(2);
    await expectCopied(2, [1, 2]);
  });

  it('compares the legs if the daemon that returns has lost its state', async () => {
    await loseUnheard(350);
    await rig.machine(2).run('rm -r /run/dmlog/state');
    await rig.startDaemon(2);
    await rig.machine(2).start('dmsetup status --noflush m');
    await rig.daemon(2).process.waitFor(`differ in sector ${350 * REGION_SECTORS}`, WAIT.timeout);
    await settled([1, 2]);
    expect(differing()).toEqual([]);
    expect(rig.lostWrites(mirror)).toEqual([]);
  });

  it('compares the legs if that node has removed the mirror without its daemon', async () => {
    await loseUnheard(375);
    await rig.machine(2).run('dmsetup remove --force --noudevsync m; rm -r /run/dmlog/state');
    await rig.startDaemon(2);
    await expectCopied(1, [1]);
    await rig.machine(2).run('dmsetup remove_all');
    await mirror.create(rig.machine(2));
    await rig.settled([1, 2], mirror);
  });

  it('compares the legs if the only node that knew of the failure dies', async () => {
    await loseUnheard(400);
    await cluster.node(2).kill();
    await expectCopied(1, [1]);
  });
});
