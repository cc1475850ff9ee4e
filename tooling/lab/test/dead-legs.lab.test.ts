import { expect, it } from 'vitest';
import { fioLoop } from '../src/fio.js';
import { disk, legsEqual } from '../src/index.js';
import { lostWrites, type Writer } from './block-writer.js';
import { DeadLegRounds } from './dead-leg-rounds.js';
import { type Disks, DMLOGCTL, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/**
 * Legs die under verified writes, come back, and are there at a boot when they should not be believed. Nobody
 * types a command.
 */
const lab = useLab();
const LEG = '8M';
/** fio has the second half. In the first, the host knows each acknowledged write after a power cut. */
const HALF_BYTES = 4 << 20;

it('a mirror goes on without a dead leg, takes it back, and never begins with a stale one', async () => {
  const disks: Disks = { a: disk(LEG), b: disk(LEG), c: disk(LEG), log: disk('1M') };
  disks.a.randomize(1);
  const writers: Writer[] = [];
  const write = (rig: Rig) => rig.write(writers, HALF_BYTES);

  const rig = await Rig.boot(lab(), disks, ['a', 'b']);
  await rig.machine.run(`dmsetup create m --table "${rig.table('a', 'b')}"`);
  await rig.becomes('a b in sync');
  const writer = await write(rig);
  const job = { offset: HALF_BYTES, size: HALF_BYTES, ioBytes: 1 << 20, depth: 8, verify: true };
  const fio = await rig.machine.start(
    `sh -c '${fioLoop('m', { ...job, device: '/dev/mapper/m', pattern: 'randwrite' })}'`,
  );
  const onePass = () => fio.waitFor(`${fio.output()}passed`, SLOW.timeout);
  await onePass();
  await rig.kill('a');
  await rig.becomes(/^b m-missing/);
  await writer.more(20);
  console.log(`until the mirror went on, the slowest write took ${writer.slowestMs} ms`);
  await rig.heal('a');
  await rig.becomes('b a in sync');
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  // The other one, and the power before anything is copied.
  await rig.kill('b');
  await rig.becomes(/^a m-missing/);
  await onePass();
  expect(rig.errors()).toEqual([
    expect.stringMatching(/^LEG a IS DEAD: m goes on with b alone/),
    expect.stringMatching(/^LEG b IS DEAD: m goes on with a alone/),
  ]);
  console.log(`the slowest write took ${writer.slowestMs} ms`);
  await rig.machine.powerCut();

  // The disks have other names, and the stale one is there first.
  const { a, b, c, log } = disks;
  const next = await Rig.boot(lab(), { b, c, log, a }, ['b', 'c'], { modules: ['dm-flakey'] });
  const { machine } = next;
  const refused = await machine.run(
    `${DMLOGCTL} mirror create m --leg /dev/mapper/b /dev/mapper/c --log ${machine.device('log')} --uuid LVM-m`,
    { check: false },
  );
  expect(refused.stderr).toMatch(/b and c lack writes .*; a is missing.*--sync sync/s);
  await machine.run(`dmsetup create m --table "${next.table('b', 'c')}"`, { check: false });
  await next.becomes('-');
  await expect
    .poll(() => next.errors())
    .toEqual([expect.stringMatching(/^MIRROR m IS NOT STARTED.*; a is missing/)]);

  await machine.run(
    `dmsetup create a --uuid LEG-a --table "0 ${next.sectors} linear ${machine.device('a')} 0"`,
  );
  // By hand, and in the wrong order.
  await machine.run(`dmsetup create m --table "${next.table('b', 'a')}"`, { check: false });
  await next.isRecreatedWith('a b in sync');
  const last = await write(next);

  // Three legs, of which the second dies while the third is copied.
  await machine.run(`dmsetup load m --table "${next.table('a', 'b', 'c')}" && dmsetup resume --noflush m`);
  await next.kill('b');
  await next.becomes('a c in sync');
  await last.more(20);
  await next.heal('b');
  await next.becomes('a b c in sync');
  await last.end();
  await machine.run('dmsetup remove --retry m');
  expect((await machine.run('dmsetup ls')).stdout).not.toMatch('missing');

  // A log in memory has no device that could say which leg lacks data.
  const core = (uuid: string) => next.table('a', 'b').replace(/4 LVM-m disk \S+/, `3 ${uuid} core`);
  expect(legsEqual(a, c)).toBe(true);
  await machine.run(`dmsetup create m --table "${core('one')}"`);
  await expect.poll(() => next.isWhole(), SLOW).toBe(true);
  // No request tells the daemon of an fsync that meets a dead leg.
  await next.failWrites('a');
  await machine.run('sync /dev/mapper/m');
  await next.becomes(/^b m-missing/);
  await (await write(next)).end();
  await machine.run('dmsetup remove --retry m');
  await next.heal('a');
  await machine.run(`dmsetup create m --table "${core('two')}"`, { check: false });
  await next.isRecreatedWith('b a in sync');
  await machine.run('dmsetup remove --retry m');
  await machine.halt();
  expect(lostWrites(a, writers)).toEqual([]);
  expect(legsEqual(a, b)).toBe(true);
});

const ROUNDS = Number(process.env['DMLOG_DEAD_LEGS'] ?? 1);
const SEED = Number(process.env['DMLOG_DEAD_LEGS_SEED'] ?? Date.now() % 2 ** 32) >>> 0;

it(
  `no acknowledged write is lost in ${ROUNDS} boots with dying legs and a power cut each (DMLOG_DEAD_LEGS_SEED=${SEED})`,
  async () => {
    const rounds = new DeadLegRounds(lab(), SEED);
    for (let round = 1; round <= ROUNDS; round++) console.log(`round ${round}: ${await rounds.next()}`);
    await rounds.end();
    console.log(`the slowest write took ${rounds.slowestMs} ms`);
  },
  600_000 * ROUNDS,
);
