/** @module-tag long */

import type { DaemonStatus } from '@dmlog/control';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { bootCluster, type Cluster, disk, legsEqual } from '../src/index.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** What clusterd must leave alone, and what it must not miss in tables that others have made. */
const lab = useLab();
const CONFIG = '[lazyClear]\nmilliseconds = 300\n';
const WRITE = 'dd if=/dev/urandom of=/dev/mapper/m bs=4k seek=900 count=1 oflag=direct';
const shared = (size: string) => disk(size, { shared: true });
const disks = { a: shared('4M'), b: shared('4M'), c: shared('4M'), log: shared('1M') };
let cluster: Cluster;
let nodes: [Rig, Rig];

const onAll = <T>(act: (rig: Rig) => Promise<T>) => Promise.all(nodes.map(act));
const logOf = async (rig: Rig) => ((await rig.singled.status()) as DaemonStatus).logs[0];

beforeAll(async () => {
  cluster = await bootCluster(lab(), { machines: 2, disks, modules: ['dm-flakey', 'dm-delay'] });
  const rigs = cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'log'], CONFIG));
  nodes = (await Promise.all(rigs)) as [Rig, Rig];
});
afterAll(() => cluster?.powerCut());

async function removeMirror(): Promise<void> {
  await onAll((rig) => rig.machine.run('dmsetup remove m', { check: false }));
  await onAll((rig) => rig.heal('b'));
  disks.log.write(0, Buffer.alloc(4096));
}

const tableOf = (rig: Rig, uuid: string, features: string): string =>
  rig
    .table('a', 'b')
    .replace(/LVM-m disk \S+/, `${uuid} clustered-disk /dev/mapper/log`)
    .replace(' 1 handle_errors', features);

async function begin(uuid: string, { options = '', features = ' 1 handle_errors' } = {}): Promise<void> {
  await removeMirror();
  for (const rig of nodes) {
    await rig.machine.run(`dmsetup create m ${options}`, { input: tableOf(rig, uuid, features) });
    await rig.becomes('a b in sync');
    await expect.poll(async () => (await logOf(rig))?.dirtyCount, SLOW).toBe(0);
  }
}

it('a disk with the identity of a missing leg is left alone until the operator has it copied whole', async () => {
  disks.a.randomize(1);
  await begin('twin');
  await onAll((rig) => rig.kill('b'));
  await nodes[0].machine.run(WRITE);
  await onAll((rig) => rig.becomes('a a'));
  await onAll((rig) => rig.swap('b', 'c'));
  const outcome = async (rig: Rig) => `${await rig.look()} ${rig.errors().join()}`;
  await onAll((rig) => expect.poll(() => outcome(rig), SLOW).toMatch(/^a b|DISK b IS LEFT ALONE/));
  expect(await nodes[0].look()).toMatch(/^a a/);
  expect(disks.c.read().some((byte) => byte !== 0)).toBe(false);
  await nodes[1].ctl('leg replace m /dev/mapper/b /dev/mapper/b');
  await onAll((rig) => rig.becomes('a b in sync'));
  expect(legsEqual(disks.a, disks.c)).toBe(true);
});

it('an idle kernel continues the resync of a node that has left', async () => {
  const [idle, leaving] = nodes;
  const create = (rig: Rig) =>
    rig.machine.run('dmsetup create m', {
      input: rig.table('a', 'b').replace(/4 LVM-m disk \S+ 1024/, '3 idle clustered-core 128'),
    });
  await removeMirror();
  disks.a.randomize(3);
  await leaving.delay('b', 1500);
  // Its first lease has all 64 regions, so the other kernel finds no work.
  await create(leaving);
  await expect.poll(async () => (await leaving.machine.dmStatus('m')).inSyncCount, SLOW).toBeGreaterThan(0);
  await create(idle);
  expect(legsEqual(disks.a, disks.b)).toBe(false);
  await leaving.machine.run('dmsetup remove m');
  await idle.becomes('a b in sync');
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});

it('legs that differ after a failed fsync without handle_errors are copied', async () => {
  await begin('careless', { features: '' });
  const [, rig] = nodes;
  const { luid } = (await logOf(rig)) ?? {};
  await rig.failWrites('b');
  await rig.machine.run('sync /dev/mapper/m');
  await rig.heal('b');
  await rig.machine.run(`${WRITE}; ${WRITE}; dmsetup suspend m; dmsetup resume m`);
  // clusterd reloads the table by itself, and `recover` refuses a device that somebody is at work on.
  const tables = async () => (await rig.singled.status()).logs.map((log) => log.luid === luid);
  await expect.poll(tables, SLOW).toEqual([false]);
  await rig.ctl('recover m');
  await onAll((one) => one.becomes('a b in sync'));
  await rig.machine.run(WRITE);
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});

it('a resync whose copies have failed without handle_errors does not end, and is repeated', async () => {
  const [rig] = nodes;
  await removeMirror();
  disks.a.randomize(2);
  await rig.killEnd('b');
  await rig.machine.run('dmsetup create m', { input: tableOf(rig, 'uncopied', '') });
  await expect.poll(async () => (await logOf(rig))?.needsTable, SLOW).toBe('lost-writes');
  expect((await rig.ctl('doctor', false)).code).toBe(1);
  await rig.heal('b');
  await rig.ctl('recover m');
  await rig.becomes('a b in sync');
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});

it('a mirror of LVM keeps a dead leg, and holds the write', async () => {
  await begin('LVM-lv', { options: '--uuid LVM-lv' });
  const [rig] = nodes;
  await expect.poll(async () => (await logOf(rig))?.cluster?.legsOff, SLOW).toMatch(/belongs to LVM/);
  await onAll((one) => one.kill('b'));
  const write = await rig.machine.start(WRITE);
  await expect.poll(async () => (await logOf(rig))?.legFailures, SLOW).toBeGreaterThan(0);
  expect([await rig.look(), write.running]).toEqual(['a b', true]);
  await onAll((one) => one.heal('b'));
  await rig.ctl('recover m');
  expect(await write.exited).toBe(0);
});
