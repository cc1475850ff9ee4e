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
const shared = (size: string): Disk => disk(size, { shared: true });
const disks = { a: shared('32M'), b: shared('32M'), c: shared('1M'), log: shared('1M') };

let cluster: Cluster;
let nodes: [Rig, Rig];

const write = ({ machine }: Rig, mib: number) =>
  machine.run(`yes | dd of=/dev/mapper/m bs=4k count=1 seek=${mib * 256} iflag=fullblock oflag=direct`, {
    timeoutMs: SLOW.timeout,
  });
const onLegs = (mib: number): string[] =>
  [disks.a, disks.b].map((leg) => leg.read(DATA_AT + mib * MIB, 1).toString());
const refusalOf = async ({ singled }: Rig) =>
  ((await singled.status()) as DaemonStatus).logs[0]?.cluster?.refusal;

async function start(node: Rig): Promise<void> {
  node.singled = await startClusterd(node.machine, { args: ['--log-level', 'info'] });
}

/** Both daemons lose their state, and leg b fails for these nodes before they are back. */
async function loseStates(withoutLeg: readonly Rig[]): Promise<void> {
  await Promise.all(nodes.map(({ singled }) => singled.stop('SIGKILL')));
  await Promise.all(withoutLeg.map((node) => node.fail('b')));
  await Promise.all(
    nodes.map(async (node) => {
      await node.machine.run('rm -r /run/dmlog/state');
      await start(node);
    }),
  );
}

async function expectWhole(writtenRegions: number, reloading: readonly Rig[] = nodes): Promise<void> {
  const [first] = nodes;
  for (const node of reloading)
    await node.singled.process.waitFor('log destroyed by the kernel', SLOW.timeout);
  for (const node of nodes) await node.becomes('a b in sync');
  expect((await first.ctl('scrub m --rate max')).stdout).toBe('m: all legs are equal\n');
  expect(JSON.parse((await first.ctl('examine /dev/mapper/a --json')).stdout)).toMatchObject({
    writtenRegions,
  });
}

beforeAll(async () => {
  cluster = await bootCluster(lab(), { machines: 2, modules: ['dm-delay', 'dm-flakey'], disks });
  nodes = (await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b'], '')),
  )) as [Rig, Rig];
  await nodes[0].ctl('create m /dev/mapper/a /dev/mapper/b --clustered');
  await nodes[1].ctl('import m');
  for (const node of nodes) await write(node, 2);
});
afterAll(() => cluster?.powerCut());

describe('a labelled mirror, while another node has corosync and no clusterd', () => {
  const SILENT = 'node 2 may have the mirror up';

  it('does not start if that node has it up', async () => {
    const [first, second] = nodes;
    await second.singled.stop('SIGKILL');
    await first.ctl('down m');
    expect(await first.ctl('up m', false)).toMatchObject({
      code: 75,
      stderr: expect.stringContaining(SILENT),
    });
    await start(second);
    await first.ctl('up m');
    await expectWhole(1, []);
  });

  it('holds its writes after a lost state, until that clusterd is back', async () => {
    const [first, second] = nodes;
    for (const node of nodes) await node.singled.stop('SIGKILL');
    await first.machine.run('rm -r /run/dmlog/state');
    await start(first);
    const written = write(first, 2);
    await expect.poll(() => refusalOf(first), SLOW).toContain(SILENT);
    await start(second);
    await written;
    await expectWhole(1, [first]);
  });

  it('starts if that node took it down, or its clusterd says that it has no table', async () => {
    const [first, second] = nodes;
    for (const node of nodes) await node.ctl('down m');
    await second.singled.stop();
    await first.ctl('up m');
    await first.ctl('down m');
    // As after a power cut.
    for (const leg of [disks.a, disks.b]) leg.write(MIB + 512, Buffer.from([2, 0, 0, 0]));
    expect((await first.ctl('up m', false)).stderr).toContain(SILENT);
    await start(second);
    for (const node of nodes) await node.ctl('up m');
    await expectWhole(1, []);
  });
});

describe('a labelled mirror that a node took down while the other had no clusterd', () => {
  it('forgets that node, and becomes clean', async () => {
    const [first, second] = nodes;
    const log = async () => ((await first.singled.status()) as DaemonStatus).logs[0];
    await write(second, 2);
    await first.singled.stop('SIGKILL');
    await second.ctl('down m');
    await start(first);
    await first.singled.process.waitFor('node 2 no longer has the mirror', SLOW.timeout);
    await write(first, 2);
    await expect.poll(log, SLOW).toMatchObject({ dirtyCount: 0, cluster: { members: [{ nodeId: 1 }] } });
    await second.ctl('up m');
    await expectWhole(1, []);
  });
});

describe('a labelled mirror without a witness, after all daemons have lost their state', () => {
  it('holds a write until some node reaches all legs', async () => {
    await loseStates(nodes);
    for (const node of nodes) await expect.poll(() => refusalOf(node), SLOW).toContain('a leg is missing');
    const written = write(nodes[0], 6);
    // A command takes the node longer than a write would.
    await nodes[0].ctl('status', false);
    expect(onLegs(6)).toEqual(['\0', '\0']);
    for (const node of nodes) await node.heal('b');
    await written;
    await expectWhole(2);
    expect(onLegs(6)).toEqual(['y', 'y']);
  });

  it('takes no other region for written if one node lacks a leg', async () => {
    await loseStates([nodes[1]]);
    await write(nodes[1], 10);
    await nodes[1].heal('b');
    await expectWhole(3);
    expect(onLegs(10)).toEqual(['y', 'y']);
  });

  it('takes no other region for written if a node joins while no node can read the log', async () => {
    const [first, second] = nodes;
    for (const node of nodes) await node.singled.stop('SIGKILL');
    for (const node of nodes) await node.machine.run('rm -r /run/dmlog/state');
    // Only so does the first node go on without knowing the second.
    await cluster.node(2).killCorosync();
    await expect.poll(() => cluster.node(1).ring(), SLOW).toMatchObject({ members: [1] });
    await first.machine.run('corosync-quorumtool -e 1');
    await start(first);
    await first.singled.process.waitFor('log destroyed by the kernel', SLOW.timeout);
    await cluster.node(2).startCorosync();
    await first.singled.stop('SIGKILL');
    for (const node of nodes) for (const leg of ['a', 'b'] as const) await node.fail(leg);
    await start(first);
    await first.singled.process.waitFor('this node takes part in the log', SLOW.timeout);
    await start(second);
    await expect.poll(() => refusalOf(second), SLOW).toContain('which regions were written');
    for (const node of nodes) for (const leg of ['a', 'b'] as const) await node.heal(leg);
    await write(second, 2);
    await expectWhole(3, [second]);
  });

  it('can be taken down, and started without that leg', async () => {
    await loseStates(nodes);
    for (const node of nodes) await expect.poll(() => refusalOf(node), SLOW).toContain('a leg is missing');
    await Promise.all(nodes.map((node) => node.ctl('down m')));
    await nodes[0].ctl('up m --force');
    await write(nodes[0], 14);
    expect(onLegs(14)).toEqual(['y', '\0']);
  });
});
