import { afterAll, afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type ClusterNode, regionsThatDiffer } from '../src/index.js';
import { installPacemaker } from '../src/pacemaker.js';
import { BLOCK_BYTES, holds, type Share, type Writer } from './block-writer.js';
import { KERNEL_ERRORS, WAIT } from './cluster-rig.js';
import { mirrorResource } from './pacemaker-cib.js';
import { AGENT, ManagedCluster, NODES } from './pacemaker-rig.js';
import { useLab } from './support.js';

/** Real Pacemaker runs the mirrors of three machines, and fences by cutting their power. */
const lab = useLab();

/** How often each failure happens. The nodes take turns. */
const ROUNDS = Number(process.env['DMLOG_FENCINGS'] ?? 1);
const REGION_BLOCKS = 4;
const REGIONS_PER_NODE = 16;

interface Failure {
  readonly name: string;
  readonly strike: (node: ClusterNode) => unknown;
  /** What happens on the lost node before its late write lands. Absent: the node is dead. */
  readonly liveOn?: (node: ClusterNode) => unknown;
  /** The node rejoins before it is fenced. The cluster then loses it a second time, and may fence it again. */
  readonly rejoins?: boolean;
}

const CUT: Failure = { name: 'is cut off', strike: (node) => node.cut(), liveOn: expectNoQuorum };
const FAILURES: readonly Failure[] = [
  CUT,
  {
    name: 'freezes and thaws',
    strike: (node) => node.pause(),
    liveOn: (node) => node.resume(),
    rejoins: true,
  },
  { name: 'crashes', strike: (node) => node.kill() },
  { name: 'loses its corosync', strike: (node) => node.killCorosync(), liveOn: expectNoQuorum },
];

let managed: ManagedCluster;
let isUsable = false;

beforeEach(async () => {
  if (!isUsable) managed = await ManagedCluster.boot(lab());
  isUsable = true;
});
afterEach(async ({ task }) => {
  if (task.result?.state !== 'fail' || !isUsable) return;
  isUsable = false;
  for (const node of managed.cluster.nodes) if (node.running) node.resume();
  console.log(managed.rig.story(), await managed.pacemaker.story().finally(() => managed.close()));
});
afterAll(() => managed?.close());

async function expectNoQuorum({ id }: ClusterNode): Promise<void> {
  expect(await managed.agent(id, 'monitor', { name: 'm' })).toMatch(/^190 m: no quorum/);
}

/** The first block of each region of a node. Share 0 belongs to no node. */
function shareOf(id: number): Share {
  return { first: id * REGIONS_PER_NODE * REGION_BLOCKS, step: REGION_BLOCKS, count: REGIONS_PER_NODE };
}

function isOn(leg: 'leg0' | 'leg1', { block, text }: { block: number; text: string }): boolean {
  return holds(managed.mirror.disks[leg].read(block * BLOCK_BYTES, BLOCK_BYTES), text);
}

/** Stops a busy node in mid-write: the write is on the second leg, and on its way to the first. */
async function tearWrite(id: number): Promise<{ block: number; text: string }> {
  const writer = await managed.rig.write(id, managed.mirror, shareOf(id));
  await writer.more(REGIONS_PER_NODE);
  await managed.mirror.hold(managed.rig.machine(id), 'leg0');
  const next = () => writer.write(writer.count);
  await expect.poll(() => isOn('leg1', next()) && !isOn('leg0', next()), WAIT).toBe(true);
  return next();
}

/**
 * The fence device is held back until the torn write has landed. A recovery before that would copy the old
 * data to the second leg, and the late write would leave the legs different for good.
 */
async function survive({ name, strike, liveOn, rejoins }: Failure, id: number): Promise<void> {
  const { rig, mirror, pacemaker, cluster } = managed;
  const node = cluster.node(id);
  const others = NODES.filter((other) => other !== id);
  const [first, second] = others as [number, number];
  const untilOthers = async (status: object) => {
    for (const other of others)
      await expect.poll(() => rig.status(other, mirror), WAIT).toMatchObject({ phase: 'active', ...status });
  };
  const isWriter = (await rig.status(id, mirror))?.writer === id;
  const late = await tearWrite(id);
  const release = pacemaker.holdFence();
  const failedMs = performance.now();
  await strike(node);
  const bystander = await rig.write(first, mirror, shareOf(first), REGIONS_PER_NODE);

  let contender: Writer | undefined;
  let unrelated: Writer | undefined;
  if (liveOn !== undefined) {
    // Without the writer, new marks wait for the fencing, and a reload waits for them.
    await untilOthers({ unfenced: [id], ...(!isWriter && { needReload: [] }) });
    contender = await rig.write(second, mirror, { first: late.block + 1, step: 1, count: 1 }, 1);
    unrelated = await rig.write(first, mirror, shareOf(0), REGIONS_PER_NODE);
    if (!isWriter) await unrelated.done();
    expect(await managed.agent(first, 'monitor', { name: 'm' })).toMatch(/^190 /);
    await expect.poll(() => pacemaker.fencings, WAIT).not.toEqual([]);
    await untilOthers({ unfenced: [id] });
    expect([isOn('leg0', late), isOn('leg1', late)], 'the region is not recovered').toEqual([false, true]);
    expect(contender?.count, 'a write to the region waits').toBe(0);
    expect(unrelated.count, 'writes to other regions').toBe(isWriter ? 0 : REGIONS_PER_NODE);
    expect(mirror.dirtyOnImage()).toContain(mirror.regionOf(late.block));
    await liveOn(node);
    await mirror.letGo(node.machine, 'leg0');
    await expect.poll(() => isOn('leg0', late), WAIT).toBe(true);
  }
  release();
  await expect.poll(() => pacemaker.fencings.length > 0 && !node.running, WAIT).toBe(true);
  const fencedMs = performance.now();
  await rig.joined(others, mirror);
  await untilOthers({ unfenced: [] });
  await contender?.done();
  await unrelated?.done();
  await bystander.done();
  await rig.settled(others, mirror);
  const since = (ms: number) => `${((performance.now() - ms) / 1000).toFixed(1)} s`;
  console.log(`n${id} ${name}: recovered ${since(failedMs)} after it, ${since(fencedMs)} after the fencing`);

  const { leg0, leg1 } = mirror.disks;
  expect(regionsThatDiffer(leg0, leg1, mirror.regionBytes, mirror.regions)).toEqual([]);
  expect(rig.lostWrites(mirror)).toEqual([]);
  const allowed = [[node.name], ...(rejoins === true ? [[node.name, node.name]] : [])];
  expect(allowed, 'one fencing for each loss, of that node').toContainEqual(pacemaker.fencings.splice(0));
  for (const other of others) expect(await rig.machine(other).dmesg()).not.toMatch(KERNEL_ERRORS);
}

describe('ocf:dmlog:mirror', () => {
  it('runs as a clone on all nodes', async () => {
    await managed.whole();
    await managed.runsOn('m-clone', NODES);
  });

  it('passes ocf-tester', async () => {
    const { stdout } = await managed.rig.machine(1).run(`ocf-tester -n solo -o name=solo ${AGENT}`);
    expect(stdout).toContain('passed all tests');
  });

  it('refuses what could corrupt a mirror, and stops what never ran', async () => {
    await managed.rig.machine(3).run(`cd /etc/dmlog/mirrors.d
      grep -v atBoot solo.toml >booted.toml; grep -v 'log =' solo.toml >core.toml
      iconv -t UTF-16 solo.toml >wide.toml`);
    for (const [action, parameters, answer] of [
      ['start', { name: 'solo', CRM_meta_clone_max: '3' }, /^2 a clone needs clustered = true/],
      ['start', { name: 'booted' }, /^2 .*write atBoot = false/],
      ['start', { name: 'core' }, /^2 .*name a shared log/],
      ['start', { name: 'solo' }, /^2 .*write needsLog = true/],
      ['start', { name: 'wide' }, /^2 .*write needsLog = true/],
      ['start', { name: 'none' }, /^5 there is no .*none.toml/],
      ['start', { name: '/dev/mapper/m' }, /^6 /],
      ['monitor', { name: 'none' }, /^7 $/],
      ['stop', { name: '' }, /^0 $/],
      // No mirror, and in use.
      ['stop', { name: 'm-leg0' }, /^0 $/],
    ] as const)
      expect(await managed.agent(3, action, parameters)).toMatch(answer);
  });

  it('reports held writes as a failure, and a leg that was left as degraded', async () => {
    const loseLeg = async (id: number, answer: RegExp) => {
      const machine = managed.rig.machine(id);
      await machine.run(`set -e
        modprobe brd rd_nr=3 rd_size=1024
        dmsetup create leg --table '0 2048 linear /dev/ram1 0'
        dmsetup create frail --table '0 2048 mirror userspace 5 U disk /dev/ram2 1024 nosync 2 /dev/ram0 0 /dev/mapper/leg 0 1 handle_errors'
        dmsetup wipe_table leg`);
      const write = await machine.start('dd if=/dev/zero of=/dev/mapper/frail bs=4k count=1 oflag=direct');
      await expect
        .poll(() => managed.agent(id, 'monitor', { name: 'frail', grace: '0' }), WAIT)
        .toMatch(answer);
      // A suspend ends a held write with an error.
      await machine.dmSuspend('frail', { nolockfs: true });
      await write.exited;
      await machine.run('dmsetup remove --retry frail && dmesg --clear');
    };
    await Promise.all([loseLeg(1, /^1 .*legs AD, writes are held/), loseLeg(3, /^190 frail: leg missing/)]);
  });

  it('moves a mirror that is not clustered, with its data', async () => {
    const [from, to] = [managed.rig.machine(1), managed.rig.machine(2)];
    const place = (node: string) => `<rsc_location id="place" rsc="solo" node="${node}" score="INFINITY"/>`;
    await from.run('cibadmin --modify --allow-create --scope configuration --xml-pipe', {
      input: `<configuration><resources>${mirrorResource('solo')}</resources>
        <constraints>${place('n1')}</constraints></configuration>`,
    });
    await managed.runsOn('solo', [1]);
    await from.run(`echo moved | dd of=/dev/mapper/solo conv=fsync && cibadmin --modify -X '${place('n2')}'`);
    await managed.runsOn('solo', [2]);
    expect((await to.run('head -n 1 /dev/mapper/solo')).stdout).toBe('moved\n');
    expect((await from.run('dmsetup ls')).stdout).not.toContain('solo');
    await to.run('crm_resource -r solo --meta -p target-role -v Stopped');
  });
});

describe('recovery waits until Pacemaker has fenced a busy node', () => {
  const rounds = Array.from({ length: ROUNDS }, () => FAILURES).flat();
  for (const [index, failure] of rounds.entries()) {
    it(`that ${failure.name} (${index + 1} of ${rounds.length})`, {
      tags: failure === CUT ? [] : 'long',
    }, async () => {
      await managed.whole();
      await survive(failure, 1 + (index % NODES.length));
    });
  }

  it('that runs no Pacemaker, so that clusterd has to ask for the fencing', async () => {
    const { cluster, rig, mirror } = managed;
    let off = cluster.nodes.find(({ running }) => !running);
    if (off === undefined) {
      await managed.whole();
      await survive(CUT, 1);
      off = cluster.node(1);
    }
    const machine = await managed.switchOn(off.id);
    await installPacemaker(machine);
    await machine.run('dmlogctl up m');
    await rig.joined(NODES, mirror);
    await survive(CUT, off.id);
    const history = await rig
      .machine(1 + (off.id % NODES.length))
      .run(`stonith_admin -V --history ${off.name}`);
    expect(history.stdout).toContain('clusterd');
  });
});
