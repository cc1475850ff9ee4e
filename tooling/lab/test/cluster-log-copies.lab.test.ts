import type { DaemonStatus } from '@dmlog/control';
import { afterAll, beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, type Cluster, disk, legsEqual } from '../src/index.js';
import { BLOCK_BYTES, interleaved, lostWrites, type Writer } from './block-writer.js';
import { WAIT } from './cluster-rig.js';
import { Rig } from './legs-rig.js';
import { useLab } from './support.js';

/** A clustered bare mirror has its log on two devices. Each case builds on the last. */
const lab = useLab({ isSequence: true });
const WRITTEN = 1 << 20;
const CONFIG = 'markAheadBytes = 0\n[lazyClear]\nmilliseconds = 300\n[cluster]\nlegGraceSeconds = 1\n';
const WRITE = 'dd if=/dev/urandom of=/dev/mapper/m bs=64k seek=43 count=1 oflag=direct';
const DECLARATION = `legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
size = "3M"
regionSize = "64K"
clustered = true
waitSeconds = 0
`;

describe('a clustered mirror with two log devices', () => {
  const shared = (size: string) => disk(size, { shared: true });
  const [a, b] = [shared('4M'), shared('4M')];
  const disks = { a, b, c: shared('1M'), log: shared('1M'), log2: shared('1M'), log3: shared('1M') };
  const writers: Writer[] = [];
  let cluster: Cluster;
  let nodes: Rig[];
  let busy: Writer[] = [];

  const node = (id: number) => nodes[id - 1] as Rig;
  const onAll = <T>(act: (rig: Rig) => Promise<T>) => Promise.all(nodes.map(act));
  const goOn = () => Promise.all(busy.map((writer) => writer.more(50)));
  const logOf = async (rig: Rig) => ((await rig.singled.status()) as DaemonStatus).logs[0];
  const tell = () =>
    onTestFailed(() => {
      for (const rig of nodes) console.log(rig.singled.process.output().slice(-6000));
    });

  async function write(): Promise<void> {
    busy = [];
    for (const [i, rig] of nodes.entries())
      busy.push(await rig.writeShare(writers, interleaved(WRITTEN / BLOCK_BYTES, 2, i + 1), i + 1));
  }

  async function check(): Promise<void> {
    await Promise.all(busy.map((writer) => writer.end()));
    console.log(`the longest write: ${Math.max(...busy.map((writer) => writer.slowestMs))} ms`);
    await onAll((rig) => rig.becomes(/^(a b|b a) in sync/));
    expect(lostWrites(a, writers)).toEqual([]);
    expect(legsEqual(a, b)).toBe(true);
  }

  beforeAll(async () => {
    a.write(2 << 20, Buffer.from('data that stays'));
    cluster = await bootCluster(lab(), { machines: 2, disks, modules: ['dm-flakey'] });
    const plugged = ['a', 'b', 'log', 'log2', 'log3'] as const;
    nodes = await Promise.all(
      cluster.nodes.map(({ id, machine }) =>
        Rig.ofNode(machine, disks, id === 1 ? plugged : [...plugged].reverse(), CONFIG),
      ),
    );
    await onAll((rig) => rig.declare(DECLARATION));
  });
  afterAll(() => cluster?.powerCut());

  it('gets the second while one node has it, and a node with the old declaration finds both', async () => {
    tell();
    for (const rig of nodes) await rig.ctl('up m');
    await expect.poll(() => node(1).isWhole(), WAIT).toBe(true);
    const add = 'mirror log m /dev/mapper/log2 --add';
    expect((await node(2).ctl(add, false)).stderr).toContain('node 1 has it up; nothing was changed');
    await node(1).ctl('down m');
    await node(2).ctl(add);
    expect(await logOf(node(2))).toMatchObject({ inSyncCount: 48 });
    await node(1).ctl('up m');
    await onAll((rig) => rig.logsBecome('log:current log2:current'));
  });

  it('goes on without one while a node lacks the mirror, lets that node start, and drops a leg', async () => {
    tell();
    await node(1).ctl('down m');
    await node(2).fail('log2');
    await node(2).machine.run(WRITE, { timeoutMs: WAIT.timeout });
    await node(2).logsBecome('log:current log2:missing');
    // Its name has left /dev on the node that becomes the writer.
    await node(1).fail('log2');
    await node(1).machine.run('dmsetup rename log2 gone');
    await node(1).ctl('up m');
    await node(1).singled.stop('SIGKILL');
    node(1).singled = await startClusterd(node(1).machine, { args: ['--log-level', 'info'] });
    await write();
    await onAll((rig) => rig.kill('a'));
    await onAll((rig) => rig.becomes('b b'));
    await goOn();
    await onAll((rig) => rig.heal('a'));
    await check();
    expect(await onAll(async (rig) => (await logOf(rig))?.cluster?.logOutage)).toEqual([
      undefined,
      undefined,
    ]);
  });

  it('takes a new one by one command on a node that is not the writer, and copies no region', async () => {
    tell();
    // A copy of this clean region, in either direction, would make the legs equal.
    const kept = b.read(2 << 20, 4);
    b.write(2 << 20, Buffer.from('mark'));
    await node(2).ctl('mirror log m /dev/mapper/log3');
    await onAll((rig) => rig.logsBecome('log:current log3:current'));
    await onAll((rig) => rig.becomes('in sync'));
    expect(legsEqual(a, b)).toBe(false);
    b.write(2 << 20, kept);
    await write();
    await onAll((rig) => rig.fail('log'));
    await goOn();
    await onAll((rig) => rig.logsBecome('log:missing log3:current'));
    await check();
  });

  it('believes no outdated copy, on a new writer or at a start, and starts with the other alone', async () => {
    tell();
    await node(1).ctl('down m');
    await node(1).heal('log');
    await node(1).fail('log3');
    const outdated = disks.log.read();
    await node(1).ctl('up m');
    await node(1).machine.run(WRITE, { timeoutMs: WAIT.timeout });
    expect((await logOf(node(1)))?.cluster?.logOutage).toMatchObject({ state: 'memory' });
    expect(disks.log.read().equals(outdated)).toBe(true);
    await node(1).fail('log');
    await node(1).heal('log3');
    await onAll((rig) =>
      expect.poll(async () => (await logOf(rig))?.cluster?.logOutage, WAIT).toBeUndefined(),
    );

    for (const rig of nodes) await rig.ctl('down m');
    await node(1).heal('log');
    await node(1).fail('log3');
    expect((await node(1).ctl('up m', false)).stderr).toContain('may have a newer log than the others');
    await node(2).ctl('up m');
    expect(await logOf(node(2))).toMatchObject({ inSyncCount: 48, notBelieved: null });
    await node(1).heal('log3');
    await node(1).ctl('up m');
    await onAll((rig) => rig.becomes('b a in sync'));
    expect(lostWrites(b, writers)).toEqual([]);
  });
});
