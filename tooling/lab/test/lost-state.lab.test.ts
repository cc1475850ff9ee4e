/** @module-tag long */

import { expect, it, onTestFinished } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, disk } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { get, output, put } from './direct-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** A bare mirror whose daemon loses its runtime state. */
const lab = useLab();
const DECLARATION = 'legs = ["/dev/mapper/a", "/dev/mapper/b"]\nlog = "/dev/mapper/log"\n';
const args = ['--log-level', 'info'];

async function loseState({ singled, machine }: Rig): Promise<void> {
  await singled.stop('SIGKILL');
  await machine.run('rm -r /run/dmlog/state');
}

it('writes a dirty region to both legs before its reload, and survives the first leg', async () => {
  const disks = { a: disk('4M'), b: disk('4M'), c: disk('1M'), log: disk('1M') };
  const rig = await Rig.boot(lab(), disks, ['a', 'b', 'log']);
  onTestFinished(() => rig.machine.powerCut());
  await rig.machine.run('mkdir -p /etc/dmlog/mirrors.d');
  await rig.declare(DECLARATION);
  await rig.ctl('up m');
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  // The inactive table keeps the reload away, until a drop needs it.
  await output(rig, `dmsetup load m --table '0 ${rig.sectors} error'; ${put(3, 'before')}`);
  await loseState(rig);
  rig.singled = await startSingled(rig.machine, { args });
  await output(rig, put(3, 'after'));
  expect(rig.errors()[0]).toMatch(/IS GONE: [1-8] of 8 regions/);
  expect(await output(rig, get(3, 'b'))).toBe('after');
  await rig.kill('a');
  expect(await output(rig, `${put(4, 'next')}; ${get(3)}`)).toBe('after');
  await rig.becomes('b m-missing');
});

it('is resumed by a clusterd that finds it halted, with the legs that the other node has gone on with', async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('4M'), b: shared('4M'), c: shared('1M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, twoNode: true, disks });
  onTestFinished(() => cluster.powerCut());
  const rigs = await Promise.all(
    cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'log'], '')),
  );
  const [first, second] = rigs as [Rig, Rig];
  for (const rig of rigs) {
    await rig.declare(`${DECLARATION}clustered = true\n`);
    await rig.ctl('up m');
  }
  await expect.poll(() => first.isWhole(), SLOW).toBe(true);
  await output(second, 'dmsetup suspend --noflush m');
  await loseState(second);
  await first.kill('a');
  await output(first, put(3, 'without a'));
  second.singled = await startClusterd(second.machine, { args });
  expect(await output(second, get(3))).toBe('without a');
  await second.becomes('b b');
});

it('is still known to lack a leg by a clusterd whose first read of the log device fails', async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('4M'), b: shared('4M'), c: shared('1M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 1, modules: ['dm-dust'], disks });
  onTestFinished(() => cluster.powerCut());
  const rig = await Rig.ofNode(cluster.node(1).machine, disks, ['a', 'b', 'log'], '');
  await rig.declare(`${DECLARATION}clustered = true\n`);
  await rig.ctl('up m');
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  await rig.kill('a');
  await output(rig, put(3, 'without a'));
  await rig.becomes('b b');
  await loseState(rig);
  // Reads of the first sector fail, and a write would succeed.
  await output(
    rig,
    `dmsetup load log --table '0 ${disks.log.sectors} dust ${rig.machine.device('log')} 0 512'; dmsetup resume log
    dmsetup message log 0 addbadblock 0; dmsetup message log 0 enable`,
  );
  rig.singled = await startClusterd(rig.machine, { args });
  await expect.poll(() => rig.errors().join(), SLOW).toContain('THE LOG DEVICE HAS FAILED');
  await rig.heal('log');
  await output(rig, put(4, 'next'));
  const legs = async () => (await rig.singled.status()).logs[0]?.legs?.map(({ state }) => state);
  await expect.poll(legs, SLOW).toEqual(['complete', 'missing']);
  await rig.heal('a');
  await rig.becomes('b a in sync');
  expect(await output(rig, `${get(3, 'a')}; ${get(4, 'a')}`)).toBe('without a\nnext');
});
