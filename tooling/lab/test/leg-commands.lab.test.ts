import { expect, it, onTestFinished } from 'vitest';
import { disk } from '../src/index.js';
import { type DiskName, Rig, SLOW, writeBlock } from './legs-rig.js';
import { useLab } from './support.js';

/** Changes of a bare mirror's legs beside other legs that fail. */
const lab = useLab();

const path = (leg: string): string => `/dev/mapper/${leg}`;
const LOG = `log = "${path('log')}"\n`;

async function start(legs: readonly DiskName[], log = LOG): Promise<Rig> {
  const disks = { a: disk('8M'), b: disk('8M'), c: disk('8M'), d: disk('8M'), log: disk('1M') };
  const rig = await Rig.boot(lab(), disks, ['a', 'b', 'c', 'd', 'log'], { modules: ['dm-flakey'] });
  onTestFinished(() => rig.machine.powerCut());
  await rig.machine.run('mkdir -p /etc/dmlog/mirrors.d');
  await rig.declare(`legs = ${JSON.stringify(legs.map(path))}\n${log}size = "4M"\n`);
  await rig.ctl('up m');
  await rig.ctl('wait m');
  await hasLegs(rig, legs.map((leg) => `${leg} complete`).join(', '));
  return rig;
}

async function hasLegs({ singled }: Rig, legs: string): Promise<void> {
  const look = async () =>
    (await singled.status()).logs.map((log) =>
      log.legs
        ?.map(({ name, state }) => `${name} ${state}`)
        .sort()
        .join(', '),
    );
  await expect.poll(look, { ...SLOW, interval: 200 }).toEqual([legs]);
}

async function lose(rig: Rig, ...legs: DiskName[]): Promise<void> {
  for (const leg of legs) await rig.fail(leg);
  await rig.machine.run(writeBlock());
}

it('replaces one of two dead legs', async () => {
  const rig = await start(['a', 'b', 'c']);
  await lose(rig, 'b', 'c');
  await hasLegs(rig, 'a complete, b missing, c missing');
  const { stdout } = await rig.ctl(`leg replace m ${path('b')} ${path('d')}`);
  expect(stdout).toContain(`${path('c')} does not return by itself`);
  await hasLegs(rig, 'a complete, d complete');
  await rig.heal('c');
  await rig.ctl(`leg replace m ${path('d')} ${path('c')} --no-wait`);
  await hasLegs(rig, 'a complete, c complete');
});

it.each(['bare', 'labelled'])('gives spares to both dead legs of a %s mirror', async (kind) => {
  const disks = {
    a: disk('8M'),
    b: disk('8M'),
    c: disk('8M'),
    d: disk('8M'),
    log: disk('1M'),
    log2: disk('8M'),
  };
  const modules = ['dm-delay', 'dm-flakey'];
  const rig = await Rig.boot(lab(), disks, ['a', 'b', 'c', 'd', 'log', 'log2'], { modules });
  onTestFinished(() => rig.machine.powerCut());
  await rig.machine.run('mkdir -p /etc/dmlog/mirrors.d; echo one >/etc/machine-id');
  const legs = ['a', 'b', 'c'].map(path);
  if (kind === 'bare') await rig.declare(`legs = ${JSON.stringify(legs)}\n${LOG}size = "4M"\n`);
  await rig.ctl(kind === 'bare' ? 'up m' : `create m ${legs.join(' ')} --size 2M`);
  await hasLegs(rig, 'a complete, b complete, c complete');
  await rig.machine.run('cat >>/etc/dmlog/mirrors.d/m.toml', {
    input: `spares = ${JSON.stringify(['d', 'log2'].map(path))}\nspareAfterSeconds = 0\n`,
  });
  await lose(rig, 'b', 'c');
  await hasLegs(rig, 'a complete, b missing, c missing');
  await rig.ctl('monitor --once');
  await hasLegs(rig, 'a complete, d complete, log2 complete');
});

it('grows, and removes a leg, while another one is dead', async () => {
  const rig = await start(['a', 'b', 'c', 'd']);
  await lose(rig, 'd');
  await hasLegs(rig, 'a complete, b complete, c complete, d missing');
  await rig.machine.run('sed -i s/4M/6M/ /etc/dmlog/mirrors.d/m.toml');
  expect((await rig.ctl('adjust m')).stdout).toBe('m: it has 12288 sectors instead of 8192\n');
  await hasLegs(rig, 'a complete, b complete, c complete, d missing');
  await rig.ctl(`leg remove m ${path('c')}`);
  await hasLegs(rig, 'a complete, b complete, d missing');
});

it('does not take a missing leg for the one that is to be removed', async () => {
  const rig = await start(['a', 'b', 'c']);
  await lose(rig, 'a');
  await hasLegs(rig, 'a missing, b complete, c complete');
  await rig.machine.run('dmsetup remove --retry a');
  const { code, stderr } = await rig.ctl(`leg remove m ${path('b')}`, false);
  expect(`${code} ${stderr}`).toMatch(/^75 .*only one working leg: replace \S+a first/);
  await hasLegs(rig, 'a missing, b complete, c complete');
});

it('starts without a dead leg that has missed no write', async () => {
  const rig = await start(['a', 'b']);
  await rig.ctl('flush m');
  await rig.fail('b');
  await rig.machine.run('sync /dev/mapper/m');
  await hasLegs(rig, 'a complete, b missing');
  await rig.ctl('down m');
  await rig.ctl('up m');
  expect(await rig.look()).toBe('a m-missing');
  await hasLegs(rig, 'a complete, b missing');
});

it('keeps the leg that it replaces, if the mirror would be left with one that works', async () => {
  const rig = await start(['a', 'b']);
  await rig.failWrites('b');
  const { code, stderr } = await rig.ctl(`leg replace m ${path('a')} ${path('c')} --force`, false);
  expect(`${code} ${stderr}`).toMatch(/^75 .*only one working leg: replace \S+b first/);
  await hasLegs(rig, 'a complete, b missing, c complete');
});

it('waits for a new leg while another one is dropped, but not once the new one is', async () => {
  const rig = await start(['a', 'b']);
  await rig.failWrites('b');
  await rig.ctl(`leg add m ${path('c')}`);
  await hasLegs(rig, 'a complete, b missing, c complete');
  await rig.failWrites('d');
  const { code, stderr } = await rig.ctl(`leg add m ${path('d')}`, false);
  expect(`${code} ${stderr}`).toMatch(/^75 .*the new leg d has failed/);
});

it('repairs nothing beside a dead leg, and does not wait for a lone leg to come into sync', async () => {
  const rig = await start(['a', 'b']);
  await rig.fail('b');
  const repair = await rig.ctl(`scrub m --rate max --repair ${path('b')}`, false);
  expect(`${repair.code} ${repair.stderr}`).toMatch(/^75 .*has failed: repair or replace it/);
  expect((await rig.ctl('scrub m --rate max', false)).stderr).toContain('has failed: repair or replace it');
  await lose(rig, 'b');
  await hasLegs(rig, 'a complete, b missing');
  const { code, stderr } = await rig.ctl(`leg add m ${path('a')}`, false);
  expect(`${code} ${stderr}`).toMatch(/^75 .*is the only working leg/);
});

it('does not copy from a first leg that fails only writes, if the log is in memory', async () => {
  const rig = await start(['a', 'b'], '');
  await rig.machine.run(writeBlock());
  await rig.failWrites('a');
  await rig.ctl(`leg add m ${path('c')} --timeout 100`);
  await hasLegs(rig, 'a missing, b complete, c complete');
  await rig.machine.run(writeBlock());
});

it('does not start from a stale leg that a new one has made it forget, if the log is in memory', async () => {
  const rig = await start(['a', 'b'], '');
  const read = async () => (await rig.machine.run('dd if=/dev/mapper/m bs=1M iflag=direct | md5sum')).stdout;
  await lose(rig, 'a');
  await hasLegs(rig, 'a missing, b complete');
  const written = await read();
  await rig.declare(`legs = ${JSON.stringify(['a', 'b', 'c'].map(path))}\nsize = "4M"\n`);
  expect((await rig.ctl('adjust m', false)).stderr).toContain(`would forget that ${path('a')} is stale`);
  await rig.ctl(`leg add m ${path('c')}`);
  await rig.ctl('down m');
  await rig.heal('a');
  await rig.ctl('up m');
  expect(await read()).toBe(written);
});

it('stops waiting for a rebuild whose only source fails its flush', { tags: 'long' }, async () => {
  const rig = await start(['a', 'b']);
  await lose(rig, 'b');
  await hasLegs(rig, 'a complete, b missing');
  await rig.failWrites('a');
  const { code, stderr } = await rig.ctl(`leg replace m ${path('b')} ${path('c')}`, false);
  expect(`${code} ${stderr}`).toMatch(/^75 .*a leg may have lost writes/);
});
