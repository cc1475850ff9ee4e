import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, type Cluster, disk, legsEqual } from '../src/index.js';
import { DMLOGCTL, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const DECLARATION = `clustered = true
legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
`;

/** Stops `dmsetup create m` between its load and its resume, once for each FIFO. */
const PAUSING_DMSETUP = `#!/bin/sh
[ "$1 $2" = "create m" ] || exec /sbin/dmsetup "$@"
shift 2
/sbin/dmsetup create m --notable && /sbin/dmsetup load m "$@"
echo >/run/loaded; cat /run/resume
/sbin/dmsetup resume m
echo >/run/resumed
`;

const WRITE = 'yes | dd of=/dev/mapper/m bs=4k seek=3 count=1 iflag=fullblock oflag=direct';
const UP_AND_READ = `${DMLOGCTL} up m >&2 && dd if=/dev/mapper/m bs=4k skip=3 count=1 iflag=direct`;

/** Every node but `starting` has the mirror up. */
async function boot(machines: number): Promise<{ cluster: Cluster; writing: Rig; starting: Rig }> {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('4M'), b: shared('4M'), c: shared('1M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines, disks, modules: ['dm-flakey'] });
  const [writing, starting, ...others] = (await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'log'], '')),
  )) as [Rig, Rig, ...Rig[]];
  await starting.declare(DECLARATION);
  for (const node of [writing, ...others]) {
    await node.declare(DECLARATION);
    await node.ctl('up m');
    await expect.poll(() => node.isWhole(), SLOW).toBe(true);
  }
  return { cluster, writing, starting };
}

/** Leg `a` loses an unflushed write, and fails unnoticed. It works for the other nodes. */
async function loseWrite(node: Rig): Promise<void> {
  await node.singled.set({ lazyClearMs: 3_600_000 });
  await node.dropWrites('a');
  await node.machine.run(WRITE);
  await node.fail('a');
}

it('`up` does not hand out a bare table with a dropped leg, whose RESUME has found no daemon', {
  tags: 'long',
}, async () => {
  const { cluster, writing, starting } = await boot(2);
  const run = (command: string, input = '') =>
    starting.machine.run(command, { input, timeoutMs: SLOW.timeout });

  await run(
    'cd /run; mkfifo loaded resume resumed; mkdir -p bin; cat >bin/dmsetup; chmod +x bin/dmsetup',
    PAUSING_DMSETUP,
  );
  const read = run(`PATH=/run/bin:$PATH ${UP_AND_READ}`);
  await run('cat /run/loaded');
  await writing.kill('a');
  await writing.machine.run(WRITE);
  await starting.singled.stop('SIGKILL');
  await run('rm -r /run/dmlog/state; echo >/run/resume; cat /run/resumed');
  starting.singled = await startClusterd(starting.machine);

  expect((await read).stdout.slice(0, 2)).toBe('y\n');
  await cluster.powerCut();
});

it('`up` has an idle node test the leg that has failed under it, with a write in its cache', {
  tags: 'long',
}, async () => {
  const { cluster, writing, starting } = await boot(2);
  await loseWrite(writing);

  const { stdout } = await starting.machine.run(UP_AND_READ, { timeoutMs: SLOW.timeout });

  expect(stdout.slice(0, 2)).toBe('y\n');
  await cluster.powerCut();
});

it('`up` waits for a writing node without a daemon, under which a leg has lost its cache', {
  tags: 'long',
}, async () => {
  const { cluster, writing, starting } = await boot(3);
  await loseWrite(writing);
  await writing.singled.stop('SIGKILL');

  const read = starting.machine.run(UP_AND_READ, { timeoutMs: SLOW.timeout });
  await starting.singled.process.waitFor('have checked their legs', SLOW.timeout);
  // The third node answers within milliseconds.
  await Promise.race([read, sleep(3000)]);
  writing.singled = await startClusterd(writing.machine);

  expect((await read).stdout.slice(0, 2)).toBe('y\n');
  await cluster.powerCut();
});

it('a bare table that lacks a leg of the other node is replaced, if its RESUME has found no daemon', async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('4M'), b: shared('4M'), c: shared('4M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, disks });
  const [running, starting] = (await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'c', 'log'], '')),
  )) as [Rig, Rig];
  await running.declare(DECLARATION.replace('b"]', 'b", "/dev/mapper/c"]'));
  await running.ctl('up m');
  await running.becomes('a b c in sync');
  const { stdout: table } = await running.machine.run('dmsetup table m');
  const input = table.replace(/ 3 (\S+ 0 \S+ 0) \S+ 0 /, ' 2 $1 ');
  expect(input).not.toBe(table);

  await starting.machine.run('dmsetup create m --notable && dmsetup load m', { input });
  await starting.singled.stop('SIGKILL');
  await starting.machine.run('rm -r /run/dmlog/state; dmsetup resume m', { timeoutMs: SLOW.timeout });
  starting.singled = await startClusterd(starting.machine);
  await starting.machine.run(WRITE, { timeoutMs: SLOW.timeout });

  await starting.becomes('a b c in sync');
  expect(legsEqual(disks.a, disks.c)).toBe(true);
  await cluster.powerCut();
});
