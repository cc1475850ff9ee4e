/** @module-tag long */

import type { DaemonStatus } from '@dmlog/control';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, type Cluster, type Disk, disk, legsEqual, mirrorTable } from '../src/index.js';
import { Rig, SLOW, writeBlock } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab({ isSequence: true });

const DECLARATION = `clustered = true
legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
`;
const SILENT = 'node 2 may have the mirror up';

const shared = (size: string): Disk => disk(size, { shared: true });
const disks = { a: shared('8M'), b: shared('8M'), c: shared('8M'), log: shared('1M') };
let cluster: Cluster;
let first: Rig;
let second: Rig;

async function start(node: Rig): Promise<void> {
  node.singled = await startClusterd(node.machine, { args: ['--log-level', 'info'] });
}

async function expectWhole(): Promise<void> {
  for (const node of [first, second]) await node.machine.run(writeBlock(), { timeoutMs: SLOW.timeout });
  for (const node of [first, second]) await node.becomes('a b in sync');
  expect(legsEqual(disks.a, disks.b)).toBe(true);
}

beforeAll(async () => {
  cluster = await bootCluster(lab(), { machines: 2, disks });
  [first, second] = (await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'c', 'log'], '')),
  )) as [Rig, Rig];
  for (const node of [first, second]) {
    await node.declare(DECLARATION);
    await node.ctl('up m');
    await node.ctl('wait m');
    await node.machine.run(writeBlock());
  }
});
afterAll(() => cluster?.powerCut());

describe('a bare mirror, while another node has corosync and no clusterd', () => {
  it('does not start if that node has it up, by dmlogctl or by hand with other legs', async () => {
    const { stdout: table } = await first.machine.run('dmsetup table m');
    const number = async (leg: string) =>
      (await first.machine.run(`dmsetup info -c --noheadings -o major,minor ${leg}`)).stdout.trim();
    await second.singled.stop('SIGKILL');
    await first.ctl('down m');
    expect(await first.ctl('up m', false)).toMatchObject({
      code: 75,
      stderr: expect.stringContaining(SILENT),
    });

    const input = table.replace(` ${await number('b')} 0`, ` ${await number('c')} 0`);
    const record = disks.log.read(0, 512);
    await first.machine.run('dmsetup create m', { input, check: false, timeoutMs: SLOW.timeout });
    await first.becomes('-');
    expect(input).not.toBe(table);
    expect(disks.log.read(0, 512).equals(record)).toBe(true);

    await start(second);
    await first.ctl('up m');
    await expectWhole();
  });

  it('holds its writes after a lost state, until that clusterd is back', async () => {
    for (const node of [first, second]) await node.singled.stop('SIGKILL');
    await first.machine.run('rm -r /run/dmlog/state');
    await start(first);
    const written = first.machine.run(writeBlock(), { timeoutMs: SLOW.timeout });
    const refusal = async () => ((await first.singled.status()) as DaemonStatus).logs[0]?.cluster?.refusal;
    await expect.poll(refusal, SLOW).toContain(SILENT);
    await start(second);
    await written;
    await expectWhole();
  });

  it('starts if that node took it down', async () => {
    for (const node of [first, second]) await node.ctl('down m');
    await second.singled.stop();
    await first.ctl('up m');
    await first.machine.run(writeBlock());
    await first.becomes('a b in sync');
  });

  it('waits for that clusterd without failover', async () => {
    await first.ctl('down m');
    await first.singled.stop();
    for (const node of [first, second]) {
      await node.machine.run('cat >/etc/dmlog/clusterd.toml', { input: 'deadLegs = "hold"\n' });
      await start(node);
    }
    for (const node of [first, second]) await node.ctl('up m');
    await expectWhole();
    await second.singled.stop('SIGKILL');
    await first.ctl('down m');
    const started = first.ctl('up m');
    await expect.poll(() => first.errors().join(), SLOW).toContain(`I/O waits, because ${SILENT}`);
    await start(second);
    await started;
    await expectWhole();
  });
});

it("a core log's first resync waits until the other node's clusterd says that it has no table", async () => {
  for (const node of [first, second]) await node.ctl('down m');
  const table = mirrorTable({
    lengthSectors: 8192,
    log: { kind: 'userspace', uuid: 'core', type: 'clustered-core', args: [1024] },
    legs: ['/dev/mapper/a', '/dev/mapper/c'],
    features: ['handle_errors'],
  });
  await second.singled.process.kill('SIGSTOP');
  await first.machine.run('dmsetup create core', { input: table, timeoutMs: SLOW.timeout });
  await expect.poll(() => JSON.stringify(first.singled.lines()), SLOW).toContain(`wait, because ${SILENT}`);
  expect((await first.singled.status()).logs).toMatchObject([{ inSyncCount: 0 }]);
  await second.singled.process.kill('SIGCONT');
  await first.machine.waitInSync('core');
});
