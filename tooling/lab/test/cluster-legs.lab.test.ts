import type { DaemonStatus } from '@dmlog/control';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { afterAll, beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, type Cluster, disk, legsEqual } from '../src/index.js';
import { dirtyRegions, readImageState } from '../src/region-map.js';
import { BLOCK_BYTES, interleaved, lostWrites, type Writer } from './block-writer.js';
import { WAIT } from './cluster-rig.js';
import { type Leg, Rig } from './legs-rig.js';
import { useLab } from './support.js';

/** Legs of a clustered mirror die, for all nodes or for one, while all nodes write. Each case builds on the last. */
const lab = useLab({ isSequence: true });

const NODES = Number(process.env['DMLOG_CLUSTER_LEGS_NODES'] ?? 2);
const ROUNDS = Number(process.env['DMLOG_CLUSTER_LEGS'] ?? 1);
const REGION_BYTES = 64 * 1024;
/** Only these regions are written. */
const WRITTEN = 16;
const CONFIG = 'markAheadBytes = 0\n[lazyClear]\nmilliseconds = 300\n[cluster]\nlegGraceSeconds = 1\n';
const WRITE = 'dd if=/dev/urandom of=/dev/mapper/m bs=64k seek=43 count=1 oflag=direct';
const EVENTS = 'dmsetup info -c --noheadings -o events m';
const DECLARATION = `legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
regionSize = "64K"
uuid = "LVM-m"
clustered = true
waitSeconds = 0
spares = ["/dev/mapper/c"]
spareAfterSeconds = 0
`;

describe.each(Array.from({ length: ROUNDS }, (_, i) => i + 1))('a clustered mirror, round %i', () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('4M'), b: shared('4M'), c: shared('4M'), log: shared('1M'), log2: shared('1M') };
  const writers: Writer[] = [];
  let cluster: Cluster;
  let nodes: Rig[];
  let busy: Writer[] = [];

  const node = (id: number) => nodes[id - 1] as Rig;
  const onAll = <T>(act: (rig: Rig) => Promise<T>) => Promise.all(nodes.map(act));
  const goOn = (some = busy) => Promise.all(some.map((writer) => writer.more(20)));
  const slowestMs = () => Math.max(...busy.map((writer) => writer.slowestMs));
  const allClean = (log = disks.log) =>
    expect.poll(() => dirtyRegions(readImageState(log)), WAIT).toEqual([]);
  const groupOf = async (rig: Rig) => ((await rig.singled.status()) as DaemonStatus).logs[0]?.cluster;
  const outageOf = async (rig: Rig) => (await groupOf(rig))?.logOutage;
  const isSuspended = ({ machine }: Rig) =>
    expect.poll(async () => (await machine.run('dmsetup info m')).stdout, WAIT).toContain('SUSPENDED');
  /** As a script does. */
  const createWith = (rig: Rig, ...legs: string[]) =>
    rig.machine.run('dmsetup create m', {
      input: rig.table(...legs).replace(/disk \S+ 1024/, 'clustered-disk /dev/mapper/log 128'),
      check: false,
    });
  const tell = () =>
    onTestFailed(() => {
      for (const rig of nodes) console.log(rig.singled.process.output().slice(-6000));
    });

  async function start(): Promise<void> {
    // Each node numbers the disks in another way.
    const plugged = (id: number) =>
      id === 1 ? (['a', 'b', 'c', 'log'] as const) : (['log', 'c', 'b', 'a'] as const);
    nodes = await Promise.all(
      cluster.nodes.map(({ id, machine }) => Rig.ofNode(machine, disks, plugged(id), CONFIG)),
    );
    await onAll((rig) => rig.declare(DECLARATION));
  }

  async function write(): Promise<void> {
    busy = [];
    for (const [i, rig] of nodes.entries())
      busy.push(
        await rig.writeShare(
          writers,
          interleaved((WRITTEN * REGION_BYTES) / BLOCK_BYTES, NODES, i + 1),
          i + 1,
        ),
      );
  }

  async function whole(legs: string, some = nodes): Promise<void> {
    for (const rig of some) await rig.becomes(legs);
    await expect.poll(() => some[0]?.isWhole(), WAIT).toBe(true);
  }

  async function check(first: Leg, second: Leg): Promise<void> {
    await Promise.all(busy.map((writer) => writer.end()));
    console.log(`the longest write: ${slowestMs()} ms`);
    await allClean();
    expect(lostWrites(disks[first], writers)).toEqual([]);
    expect(legsEqual(disks[first], disks[second])).toBe(true);
  }

  beforeAll(async () => {
    // A leg that comes back is known by data that it shares with the others. The writers overwrite all of theirs.
    disks.a.write((2 * WRITTEN + 1) * REGION_BYTES, Buffer.from('data that stays'));
    cluster = await bootCluster(lab(), { machines: NODES, disks, modules: ['dm-flakey'] });
    await start();
    await node(1).ctl('up m');
  });
  afterAll(() => cluster?.powerCut());

  it('drops a first leg that is dead for all, and copies only what it missed when it is back', async () => {
    tell();
    // A node that sees the first copy end would doubt all of it when the leg dies.
    await allClean();
    for (const rig of nodes.slice(1)) await rig.ctl('up m');
    await whole('a b');
    await write();
    await onAll((rig) => rig.killLater('a'));
    await onAll((rig) => expect.poll(() => rig.errors().join(), WAIT).toContain('LEG a IS DEAD'));
    await goOn();
    console.log(`the longest write while the leg died: ${slowestMs()} ms`);
    await onAll((rig) => rig.becomes('b b'));
    await expect
      .poll(async () => (await node(2).ctl('status --no-rate')).stdout, WAIT)
      .toMatch(/has been running without a since .*: up to 1(.0)? MiB/);
    // A copy of all regions would remove this.
    const witness = 2 * WRITTEN * REGION_BYTES;
    disks.a.write(witness, Buffer.from('x'));
    await onAll((rig) => rig.heal('a'));
    await whole('b a');
    expect(disks.a.read().toString('latin1', witness, witness + 1)).toBe('x');
    disks.a.write(witness, Buffer.alloc(1));
    await check('b', 'a');
  });

  it('gives the others their leg back where one node has lost its cable, and holds that node', async () => {
    tell();
    await write();
    const [cut, others] = [node(NODES), nodes.slice(0, -1)];
    await cut.kill('b');
    await onAll((rig) => rig.becomes('a a'));
    await whole('a b', others);
    const held = busy.at(-1) as Writer;
    const { count } = held;
    await goOn(busy.slice(0, -1));
    expect((await cut.ctl('doctor', false)).stdout).toContain('this node cannot reach leg b');
    // An impatient operator gets no write past the leg that this node lacks.
    await cut.machine.run('dmsetup resume m');
    await isSuspended(cut);
    await goOn(busy.slice(0, -1));
    expect(held.count).toBe(count);
    await cut.heal('b');
    await whole('a b');
    await goOn();
    await check('a', 'b');
  });

  it('lets no stale leg win after a power cut, and takes a spare on all nodes', async () => {
    tell();
    await write();
    await onAll((rig) => rig.kill('a'));
    await onAll((rig) => rig.becomes('b b'));
    await goOn();
    await cluster.powerCut();
    await Promise.all(cluster.nodes.map((one) => one.boot()));
    await Promise.all([cluster.waitQuorate(), start()]);
    await node(1).kill('b');
    expect((await node(1).ctl('up m', false)).stderr).toContain('Bring that disk back');
    await node(1).heal('b');
    await node(1).machine.run('dmsetup remove a');
    await node(1).ctl('up m');
    // A script names the stale leg first.
    await node(2).kill('a');
    await createWith(node(2), 'a', 'b');
    await node(2).isRecreatedWith('b b');
    await expect.poll(() => node(2).errors().join()).toContain('IS NOT STARTED AS ITS TABLE SAYS');
    for (const rig of nodes.slice(2)) await rig.ctl('up m');
    expect(lostWrites(disks.b, writers)).toEqual([]);

    disks.c.write(3 * WRITTEN * REGION_BYTES, Buffer.from('what the spare held before'));
    await write();
    await node(2).kill('c');
    expect((await node(1).ctl('leg replace m /dev/mapper/a /dev/mapper/c', false)).stderr).toContain(
      'node 2 cannot reach c',
    );
    await node(2).heal('c');
    await node(1).ctl('monitor --once');
    await whole('b c');
    await check('b', 'c');
  });

  it('does not start on a node that lacks a leg of the others, and finds a leg that it has not declared', async () => {
    tell();
    await node(2).ctl('down m');
    await node(2).kill('b');
    expect((await node(2).ctl('up m', false)).stderr).toContain(
      'the other nodes use a leg that this node cannot reach',
    );
    await node(2).heal('b');
    await node(2).ctl('up m');
    await whole('b c');
  });

  it('goes on without a failed log device, takes it back, and repairs a first leg under load', async () => {
    tell();
    await onAll((rig) => rig.kill('log'));
    await write();
    expect((await node(2).ctl('doctor', false)).stdout).toMatch(
      /is running without its log device.* all regions are copied/s,
    );
    await onAll((rig) => rig.heal('log'));
    await onAll((rig) => expect.poll(() => outageOf(rig), WAIT).toBeUndefined());
    const rotten = 42 * REGION_BYTES;
    disks.b.write(rotten, Buffer.from('x'));
    const { stdout } = await node(2).ctl('scrub m --rate max --repair /dev/mapper/c');
    expect(stdout).toContain('copied 1 region of 64 KiB');
    await whole('c b');
    await check('c', 'b');
    expect(disks.b.read()[rotten]).toBe(0);
  });

  it('believes no image that the writer could not reach, whichever node begins', async () => {
    tell();
    await node(1).kill('log');
    await node(2).machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=64k seek=40 count=1 oflag=direct');
    const tables = await onAll(async (rig) => (await rig.machine.run('dmsetup table m')).stdout);
    const create = (id: number) =>
      node(id).machine.run('dmsetup create m', { input: tables[id - 1] as string });
    for (const rig of [...nodes].reverse()) await rig.machine.run('dmsetup remove m');
    // As after a write that a power cut tore.
    disks.b.write(40 * REGION_BYTES, Buffer.from('torn write'));
    expect(dirtyRegions(readImageState(disks.log))).toEqual([]);
    await node(1).heal('log');
    await node(2).singled.stop('SIGKILL');
    node(2).singled = await startClusterd(node(2).machine);
    await create(2);
    await node(2).becomes('c b in sync');
    expect(legsEqual(disks.b, disks.c)).toBe(true);
    for (const { id } of cluster.nodes) if (id !== 2) await create(id);
    await whole('c b');
  });

  it('copies to a leg that fails one fsync and works again at once', async () => {
    tell();
    const rig = node(2);
    const { machine } = rig;
    const { pid } = await rig.singled.status();
    await machine.run(WRITE);
    await allClean();
    await machine.run(`kill -STOP ${pid}`);
    await rig.failWrites('c');
    const events = (await machine.run(EVENTS)).stdout.trim();
    const fsync = machine.run('sync /dev/mapper/m');
    await machine.run(`until [ $(${EVENTS}) != ${events} ]; do sleep 0.1; done`);
    await rig.heal('c');
    // This write makes the kernel ask whether it may forget the failure.
    await machine.run(`${WRITE} & sleep 0.5; kill -CONT ${pid}; wait $!`);
    await fsync;
    await whole('b c');
    expect(legsEqual(disks.b, disks.c)).toBe(true);
  });

  it('drops a first leg that is dead when dirty regions are to be copied from it', async () => {
    tell();
    await onAll((rig) => rig.machine.run('dmsetup remove m'));
    disks.log.write(BITMAP_OFFSET, Buffer.alloc(8));
    await node(1).kill('b');
    await createWith(node(1), 'b', 'c');
    await node(1).machine.run(WRITE);
    await node(1).becomes('c c');
    await node(1).heal('b');
    await whole('c b', [node(1)]);
    expect(legsEqual(disks.b, disks.c)).toBe(true);
  });

  it('lets no node join with disks that were all replaced', async () => {
    tell();
    for (const rig of nodes.slice(1)) {
      for (const name of ['old1', 'old2'])
        await rig.machine.run(
          `dmsetup create ${name} --uuid LEG-${name} --table "0 ${rig.sectors} linear ${rig.machine.device('a')} 0"`,
        );
      await createWith(rig, 'old1', 'old2');
      await rig.isRecreatedWith('c b in sync');
    }
    await whole('c b');
  });

  it('drops a leg that only an fsync meets, also if a daemon dies while its mirror is halted', async () => {
    tell();
    const [writer, other] = [node(1), node(2)];
    // The record cannot be written, so the halt lasts.
    await writer.machine.run('dmsetup suspend --noflush --nolockfs log');
    await onAll((rig) => rig.failWrites('c'));
    const fsync = await other.machine.start('sync /dev/mapper/m');
    await isSuspended(other);
    await other.singled.stop('SIGKILL');
    await writer.machine.run('dmsetup resume log');
    other.singled = await startClusterd(other.machine);
    expect(await fsync.exited, fsync.output()).toBe(0);
    await onAll((rig) => rig.becomes('b b'));
    expect(lostWrites(disks.b, writers)).toEqual([]);
  });

  it('moves from a dead log device to a new one, and refuses the old one from then on', async () => {
    tell();
    // The death of a daemon makes the other nodes reload, and dmsetup by hand would run into that.
    await onAll((rig) => rig.becomes('b b in sync'));
    await onAll((rig) => expect.poll(async () => (await groupOf(rig))?.needReload, WAIT).toEqual([]));
    const { stdout: old } = await node(2).machine.run('dmsetup table m');
    await onAll((rig) => rig.plug('log2'));
    await onAll((rig) => rig.kill('log'));
    await node(2).machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=64k seek=41 count=1 oflag=direct');
    const load =
      "dmsetup table m | sed -E 's#(clustered-disk) [^ ]+#\\1 /dev/mapper/log2#; s# nosync # sync #' | dmsetup load m";
    for (const step of [load, 'dmsetup suspend --noflush m', 'dmsetup resume m'])
      await onAll((rig) => rig.machine.run(step));
    await onAll((rig) => rig.becomes('b b in sync'));
    await allClean(disks.log2);
    await onAll((rig) => expect.poll(() => outageOf(rig), WAIT).toBeUndefined());
    await onAll((rig) => rig.machine.run('dmsetup remove m'));
    await node(2).heal('log');
    await node(2).machine.run('dmsetup create m', { input: old, check: false });
    await node(2).becomes('-');
    await expect.poll(() => node(2).errors().join()).toContain('the log has moved from this device');
  });
});
