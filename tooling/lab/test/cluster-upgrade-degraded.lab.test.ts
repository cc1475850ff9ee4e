import { expect, it, onTestFailed, onTestFinished } from 'vitest';
import { PATIENT_TOKEN_MS } from '../src/cluster.js';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, disk, legsEqual } from '../src/index.js';
import { installReleased, RELEASES_WITH_LEGS } from '../src/released.js';
import { BLOCK_BYTES, interleaved, lostWrites, type Writer } from './block-writer.js';
import { WAIT } from './cluster-rig.js';
import { type Leg, Rig } from './legs-rig.js';
import { Succession } from './succession.js';
import { useLab } from './support.js';

/**
 * A cluster is upgraded node by node, each while a leg is missing. In between, clusterd of the release and
 * today's take a leg back and drop one together. Node 1 decides about legs, so both orders are tried.
 */
const lab = useLab();
const WRITTEN_BYTES = 1 << 20;
const CONFIG = 'markAheadBytes = 0\n[lazyClear]\nmilliseconds = 300\n';
const DECLARATION = `legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
regionSize = "64K"
clustered = true
`;
const CASES = RELEASES_WITH_LEGS.flatMap((release) => [1, 2].map((first) => ({ release, first })));

it.each(CASES)(
  '$release and today’s clusterd share dead legs, node $first first',
  async ({ release, first }) => {
    const shared = (size: string) => disk(size, { shared: true });
    const disks = { a: shared('4M'), b: shared('4M'), c: shared('4M'), log: shared('1M') };
    const cluster = await bootCluster(lab(), { machines: 2, disks, tokenMs: PATIENT_TOKEN_MS });
    onTestFinished(() => cluster.powerCut());
    const nodes = await Promise.all(
      cluster.nodes.map(async ({ id, machine }) => {
        const rig = await Rig.ofNode(machine, disks, ['a', 'b', 'log'], CONFIG);
        await rig.singled.stop();
        const installed = await installReleased(machine, 'clusterd', release);
        rig.singled = await startClusterd(machine, { path: installed.path, args: ['--log-level', 'info'] });
        await rig.declare(DECLARATION);
        return { id, rig, installed };
      }),
    );
    onTestFailed(() => {
      for (const { rig } of nodes) console.log(rig.singled.process.output().slice(-8000));
    });
    const onAll = (act: (rig: Rig) => Promise<unknown>) => Promise.all(nodes.map(({ rig }) => act(rig)));
    const writers: Writer[] = [];
    const goOn = () => Promise.all(writers.map((writer) => writer.more(20)));

    async function whole(legs: string): Promise<void> {
      await onAll((rig) => rig.becomes(`${legs} in sync`));
      await onAll((rig) => expect.poll(() => rig.isWhole(), WAIT).toBe(true));
    }

    async function upgradeWithout(dead: Leg, alive: Leg, id: number): Promise<void> {
      await onAll((rig) => rig.kill(dead));
      await onAll((rig) => rig.becomes(`${alive} ${alive}`));
      await goOn();
      const { rig, installed } = nodes[id - 1] as (typeof nodes)[number];
      await installed.upgrade();
      const succession = new Succession(rig.machine, rig.singled);
      await succession.next();
      expect(succession.said('log found again as it was')).toHaveLength(1);
      await goOn();
      await onAll((one) => one.heal(dead));
      await whole(`${alive} ${dead}`);
    }

    for (const { rig } of nodes) await rig.ctl('up m');
    await whole('a b');
    for (const { id, rig } of nodes)
      await rig.writeShare(writers, interleaved(WRITTEN_BYTES / BLOCK_BYTES, nodes.length, id), id);
    await upgradeWithout('a', 'b', first);
    await upgradeWithout('b', 'a', 3 - first);
    await Promise.all(writers.map((writer) => writer.end()));
    expect(lostWrites(disks.a, writers)).toEqual([]);
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  },
  1_500_000,
);
