import type { DaemonStatus } from '@dmlog/control';
import { expect, it, onTestFailed } from 'vitest';
import { FENCE_COMMAND, GFS2_MACHINES, killAndFence, makeGfs2, mountGfs2, startDlm } from '../src/gfs2.js';
import { bootCluster, disk, legsEqual } from '../src/index.js';
import { dirtyRegions, readImageState } from '../src/region-map.js';
import { WAIT } from './cluster-rig.js';
import { becomesHot } from './direct-rig.js';
import { FileWriter } from './file-writer.js';
import { areEqual } from './labelled-rig.js';
import { type Leg, Rig } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const MIRROR = '/dev/mapper/m';
const MOUNT = '/mnt/shared';
const CONFIG = `[lazyClear]
milliseconds = 300
[cluster]
fencing = "command"
fenceCommand = "${FENCE_COMMAND}"
`;
const CREATE =
  'mirror create m --leg /dev/mapper/a /dev/mapper/b --log /dev/mapper/log --clustered --direct-writes';

type Pair<T> = readonly [T, T];

/** Waits until each node has these complete legs in this order, and reads them directly. */
async function runOn(nodes: readonly Rig[], legs: string): Promise<void> {
  for (const node of nodes) {
    const view = async () => {
      const [log] = ((await node.singled.status()) as DaemonStatus).logs;
      const complete = log?.legs?.filter(({ state }) => state === 'complete');
      return {
        legs: complete?.map(({ name }) => name).join(' '),
        reads: log?.reads?.why ?? log?.reads?.path,
      };
    };
    await expect.poll(view, WAIT).toEqual({ legs, reads: 'direct' });
  }
}

/**
 * The writers of two nodes. Each step has files of its own, so that no later write mends what it has lost.
 */
class Files {
  readonly steps: Pair<FileWriter>[] = [];
  readonly #nodes: Pair<Rig>;

  constructor(nodes: Pair<Rig>) {
    this.#nodes = nodes;
  }

  async write(step: string): Promise<Pair<FileWriter>> {
    const start = ({ machine }: Rig) => FileWriter.start(machine, `${MOUNT}/${step}-${machine.name}`);
    const writers = await Promise.all([start(this.#nodes[0]), start(this.#nodes[1])]);
    this.steps.push(writers);
    return writers;
  }

  /** Both nodes write, and verify the other's files, during `event` and for a round of all files after it. */
  async during(step: string, event: () => Promise<void>): Promise<void> {
    const writers = await this.write(step);
    let isOver = false;
    const read = async () => {
      while (!isOver) await this.#verifyEachOther();
    };
    const happen = async () => {
      await event();
      await Promise.all(writers.map((writer) => writer.more()));
    };
    await Promise.all([
      read(),
      happen().finally(() => {
        isOver = true;
      }),
    ]);
    await Promise.all(writers.map((writer) => writer.end()));
    await this.#verifyEachOther();
  }

  async #verifyEachOther(): Promise<void> {
    const [first, second] = this.#nodes;
    for (const [ofFirst, ofSecond] of this.steps)
      await Promise.all([ofFirst.verify(second.machine), ofSecond.verify(first.machine)]);
  }
}

it('keeps all files of gfs2 while the first leg dies and comes back, and then a node dies', async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('64M'), b: shared('64M'), c: shared('1M'), log: shared('1M') };
  const modules = [...GFS2_MACHINES.modules, 'dm-delay'];
  // Node 1 writes the log's image, and is the one that dies.
  const cluster = await bootCluster(lab(), { ...GFS2_MACHINES, modules, disks, votes: [1, 2] });
  await startDlm(cluster);
  const nodeOf = (id: number) => Rig.ofNode(cluster.node(id).machine, disks, ['a', 'b', 'log'], CONFIG);
  const nodes = await Promise.all([nodeOf(1), nodeOf(2)]);
  const [victim, survivor] = nodes;
  await victim.ctl(`${CREATE} --sync nosync`);
  await survivor.ctl(CREATE);
  await runOn(nodes, 'a b');
  await makeGfs2(cluster, MIRROR, 'm');
  await mountGfs2(cluster, MIRROR, MOUNT);
  const files = new Files(nodes);

  await files.during('leg-dies', async () => {
    await Promise.all(nodes.map(becomesHot));
    await Promise.all(nodes.map((node) => node.kill('a')));
    await runOn(nodes, 'b');
  });
  expect(legsEqual(disks.a, disks.b)).toBe(false);

  await files.during('leg-returns', async () => {
    await Promise.all(nodes.map((node) => node.heal('a')));
    await runOn(nodes, 'b a');
  });

  const [ofVictim, ofSurvivor] = await files.write('node-dies');
  await Promise.all(nodes.map(becomesHot));
  await ofVictim.more(5);
  await killAndFence(cluster, 1);
  // This waits for the dead node's locks, and so for the replay of its journal.
  await ofVictim.verify(survivor.machine);
  await ofSurvivor.more();
  await ofSurvivor.end();
  await runOn([survivor], 'b a');
  for (const writer of files.steps.flat()) await writer.verify(survivor.machine);

  await survivor.machine.run(`umount ${MOUNT} && fsck.gfs2 -n ${MIRROR}`);
  await expect.poll(() => dirtyRegions(readImageState(disks.log)), WAIT).toEqual([]);
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});

it('does the same on a labelled mirror, which also gets a new leg, and starts with one leg by its witness', {
  tags: 'long',
}, async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('64M'), b: shared('64M'), c: shared('64M'), log: shared('1M') };
  const modules = [...GFS2_MACHINES.modules, 'dm-delay', 'dm-flakey'];
  const cluster = await bootCluster(lab(), { ...GFS2_MACHINES, modules, disks, votes: [1, 2] });
  await startDlm(cluster);
  const nodeOf = (id: number) => Rig.ofNode(cluster.node(id).machine, disks, [], CONFIG);
  const nodes = await Promise.all([nodeOf(1), nodeOf(2)]);
  const [victim, survivor] = nodes;
  onTestFailed(() => {
    for (const node of nodes) console.log(node.singled.process.output().slice(-6000));
  });
  // These devices have no uuid, and other numbers on each node.
  const wrap = ({ machine }: Rig, names: readonly Leg[]) =>
    machine.run(
      names
        .map(
          (name) =>
            `dmsetup create ${name} --table "0 ${disks[name].sectors} linear ${machine.device(name)} 0"`,
        )
        .join(' && '),
    );
  await Promise.all([wrap(victim, ['a', 'b', 'c']), wrap(survivor, ['c', 'b', 'a'])]);
  await victim.ctl(
    `create m /dev/mapper/a /dev/mapper/b --clustered --witness ${victim.machine.device('log')}`,
  );
  await survivor.ctl('import m');
  await runOn(nodes, 'a b');
  await makeGfs2(cluster, MIRROR, 'm');
  await mountGfs2(cluster, MIRROR, MOUNT);
  const files = new Files(nodes);

  await files.during('legs-change', async () => {
    // `kill` would uncover the disk below, and the nodes would find the leg there.
    await Promise.all(nodes.map((node) => node.killLater('a')));
    await runOn(nodes, 'b');
    await Promise.all(nodes.map((node) => node.heal('a')));
    await runOn(nodes, 'b a');
    await survivor.ctl('leg replace m /dev/mapper/b /dev/mapper/c');
    await runOn(nodes, 'c a');
  });

  const [ofVictim, ofSurvivor] = await files.write('node-dies');
  await ofVictim.more(5);
  await killAndFence(cluster, 1);
  await ofVictim.verify(survivor.machine);
  await ofSurvivor.more();
  await ofSurvivor.end();
  await runOn([survivor], 'c a');
  for (const writer of files.steps.flat()) await writer.verify(survivor.machine);
  await survivor.machine.run(`umount ${MOUNT}`);
  await survivor.ctl('wait m');
  expect(areEqual(disks.a, disks.c, 59 << 20)).toBe(true);

  await survivor.ctl('down m');
  // Unlike `kill`, this keeps the disk below out of sight.
  await survivor.machine.run(
    `dmsetup load a --table "0 8 linear ${survivor.machine.device('a')} 0" && dmsetup resume a`,
  );
  await survivor.ctl('up m --wait 0');
  await runOn([survivor], 'c');
  await survivor.machine.run(`fsck.gfs2 -n ${MIRROR}`);
});
