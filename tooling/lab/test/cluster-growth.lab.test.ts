import { afterAll, beforeAll, expect, it } from 'vitest';
import { PATIENT_TOKEN_MS } from '../src/cluster.js';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, type Cluster, disk } from '../src/index.js';
import { BLOCK_BYTES, interleaved, lostWrites, type Writer } from './block-writer.js';
import { KERNEL_ERRORS, WAIT } from './cluster-rig.js';
import { get, output, put } from './direct-rig.js';
import { Rig } from './legs-rig.js';
import { useLab } from './support.js';

/** One command grows a clustered mirror. Only node 1 has direct reads and writes. Each test builds on the last. */
const lab = useLab({ isSequence: true });
const MIB = 1 << 20;
const CONFIG = '[lazyClear]\nmilliseconds = 300\n[cluster]\nfencing = "manual"\n';
const shared = (size: string) => disk(size, { shared: true });
const disks = { a: shared('8M'), b: shared('8M'), c: shared('1M'), log: shared('1M'), log2: shared('1M') };
let cluster: Cluster;
let first: Rig;
let second: Rig;

const onBoth = <T>(act: (rig: Rig) => Promise<T>) => Promise.all([first, second].map(act));
const mibOf = async (rig: Rig) => Number(await output(rig, 'blockdev --getsize64 /dev/mapper/m')) / MIB;
const declare = (rig: Rig, mib: number) =>
  rig.machine.run(`sed -i 's/^size.*/size = "${mib}M"/' /etc/dmlog/mirrors.d/m.toml`);

async function expectWhole(mib: number): Promise<void> {
  await expect.poll(() => onBoth(mibOf), WAIT).toEqual([mib, mib]);
  await onBoth((rig) => rig.becomes('a b in sync'));
  expect(disks.a.read(0, mib * MIB).equals(disks.b.read(0, mib * MIB))).toBe(true);
}

/** Node 1 runs `command` once, before it loads a mirror of this length. */
async function beforeLoad(mib: number, command: string): Promise<void> {
  const input = `#!/bin/sh
case "$*" in *"0 ${mib * 2048} mirror"*) mkdir /run/loads-${mib} && ${command};; esac
exec /run/dmsetup "$@"\n`;
  await first.machine.run(
    'at=$(command -v dmsetup); cp -n $at /run; cat >$at.new; chmod +x $at.new; mv $at.new $at',
    { input },
  );
}

beforeAll(async () => {
  disks.a.randomize(1);
  cluster = await bootCluster(lab(), {
    machines: 2,
    twoNode: true,
    disks,
    modules: ['dm-delay', 'dm-flakey'],
    tokenMs: PATIENT_TOKEN_MS,
  });
  [first, second] = (await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'log', 'log2'], CONFIG)),
  )) as [Rig, Rig];
  for (const rig of [first, second]) {
    // The last region is short.
    await rig.declare(`legs = ["/dev/mapper/a", "/dev/mapper/b"]\nlog = "/dev/mapper/log"\nclustered = true
size = "2304K"\ndirectWrites = ${rig === first}\n`);
    await rig.ctl('up m');
  }
});
afterAll(() => cluster?.powerCut());

it('names the node that does not see the larger disk yet', async () => {
  await expect.poll(() => first.isWhole(), WAIT).toBe(true);
  await first.machine.run(
    `dmsetup load b --table '0 6144 linear ${first.machine.device('b')} 0'; dmsetup resume b`,
  );
  await declare(second, 4);
  expect(await second.ctl('adjust m', false)).toMatchObject({
    code: 75,
    stderr: expect.stringContaining('on node 1, leg b has room for 6144 of 8192 sectors'),
  });
  expect(await onBoth(mibOf)).toEqual([2.25, 2.25]);
  await first.heal('b');
});

it('grows under writes of both nodes, and copies only the new part', async () => {
  const writers: Writer[] = [];
  for (const [i, rig] of [first, second].entries())
    await rig.writeShare(writers, interleaved(MIB / 2 / BLOCK_BYTES, 2, i + 1), i + 1);
  const [at, canary] = [1.5 * MIB, Buffer.from('not copied')];
  disks.b.write(at, canary);
  expect((await second.ctl('adjust m')).stdout).toContain('it has 8192 sectors instead of 4608');
  await Promise.all(writers.map((writer) => writer.more(50)));
  await Promise.all(writers.map((writer) => writer.end()));
  await first.becomes('a b in sync');
  expect(disks.b.read(at, canary.length)).toEqual(canary);
  disks.b.write(at, disks.a.read(at, canary.length));
  await expectWhole(4);
  expect(lostWrites(disks.b, writers)).toEqual([]);
  await output(first, put(1000, 'grown'));
  expect(await output(second, get(1000))).toBe('grown');
  expect(await onBoth(async (rig) => rig.errors())).toEqual([[], []]);
  for (const rig of [first, second]) expect(await rig.machine.dmesg()).not.toMatch(KERNEL_ERRORS);
});

it('keeps the old length if a daemon dies between the two tables', async () => {
  await beforeLoad(5, `kill -9 ${(await first.singled.status()).pid}`);
  await declare(second, 5);
  expect((await second.ctl('adjust m', false)).stderr).toContain('all keep the old one');
  await output(second, put(1000, 'kept'));
  first.singled = await startClusterd(first.machine, { args: ['--log-level', 'info'] });
  expect(await output(first, get(1000))).toBe('kept');
  await expectWhole(4);
});

it('keeps the old length, and goes on, if the log device takes no write', async () => {
  await onBoth((rig) => rig.ctl('flush'));
  await onBoth((rig) => rig.failWrites('log'));
  expect((await second.ctl('adjust m', false)).stderr).toContain('has not grown: the log device has failed');
  await output(second, put(1000, 'no log'));
  expect(await output(first, get(1000))).toBe('no log');
  await expectWhole(4);
});

it('is not cut by an outdated declaration and log, nor kept down by a longer declaration', async () => {
  await onBoth((rig) => rig.ctl('down m'));
  await onBoth((rig) => rig.heal('log'));
  expect((await first.ctl('up m')).stderr).toContain('keeps its length: write size = "8192s"');
  expect(await mibOf(first)).toBe(4);
  const forced = await second.ctl('up m --shrink', false);
  expect(forced.stderr).toContain("has 10240 sectors, the others' have 8192");
  expect(await second.look()).toBe('-');
  expect((await second.ctl('up m')).stderr).toContain('is shorter than declared');
  expect(await mibOf(second)).toBe(4);
});

it('grows with two log devices, and shrinks on demand', async () => {
  await onBoth((rig) => declare(rig, 4));
  await second.ctl('up m');
  await expect.poll(() => onBoth((rig) => output(rig, 'ls /var/lib/dmlog/cluster')), WAIT).toEqual(['', '']);
  await second.ctl('down m');
  await first.ctl('mirror log m /dev/mapper/log2 --add');
  await second.ctl('up m');
  await expect.poll(() => first.isWhole(), WAIT).toBe(true);
  await declare(first, 8);
  await first.ctl('adjust m');
  await expectWhole(8);
  await onBoth((rig) => rig.logsBecome('log:current log2:current'));
  await onBoth((rig) => rig.ctl('down m'));
  await second.ctl('up m --shrink');
  expect(await mibOf(second)).toBe(4);
});

it('waits for the fencing of a node that is lost between the two tables', async () => {
  await declare(first, 4);
  await first.ctl('up m');
  await expect.poll(() => first.isWhole(), WAIT).toBe(true);
  await beforeLoad(6, 'sleep 600');
  await declare(second, 6);
  const adjusted = second.ctl('adjust m', false);
  await expect.poll(() => output(first, 'ls /run'), WAIT).toContain('loads-6');
  await cluster.node(1).kill();
  await expect
    .poll(async () => (await second.ctl('doctor', false)).stdout, WAIT)
    .toContain('dmlogctl fenced 1');
  await second.ctl('fenced 1');
  expect((await adjusted).code).toBe(75);
  await output(second, put(1000, 'alone'));
  expect(await mibOf(second)).toBe(4);
});
