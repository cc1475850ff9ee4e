import { basename } from 'node:path';
import type { DaemonStatus, LogStatus } from '@dmlog/control';
import { LAZY_CLEAR_DEFAULT } from '@dmlog/log';
import { beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { dirtyRegions, readImageState } from '../src/region-map.js';
import { installReleased, RELEASES } from '../src/released.js';
import { startSingled } from '../src/singled.js';
import { lostWrites, type Writer } from './block-writer.js';
import {
  ALL_THREE,
  becomesHot,
  breakOff,
  devicesOfM,
  get,
  hotOf,
  output,
  POLL,
  put,
  readsFrom,
} from './direct-rig.js';
import { type Disks, type Leg, Rig } from './legs-rig.js';
import { useLab } from './support.js';

/** A mirror of one machine with direct writes. Each test builds on the last. */
const lab = useLab({ isSequence: true });
const NEEDS = { modules: ['dm-delay', 'dm-flakey'] };
const ARGS = ['--lazy-clear-ms', '300'];
const ALL_FOUR = [...ALL_THREE, 'm-dmlog-routes'].sort();
/** The writers stay in the first MiB of the first extent. */
const EXTENT_BYTES = 16 * 2 ** 20;
const [HOT_BLOCK, COLD_BLOCK] = [1000, 5000];
/** From on and from off: after which of its commands a switch is ended. */
const BREAKS: readonly (readonly [boolean, readonly number[]])[] = [
  [true, process.env['DMLOG_LAB_LONG'] === '1' ? [1, 2, 3] : []],
  [false, process.env['DMLOG_LAB_LONG'] === '1' ? [1, 2, 3, 4, 5] : [1]],
];
const writers: Writer[] = [];
let disks: Disks;
let rig: Rig;

const sh = (script: string) => output(rig, script);
const tell = () => onTestFailed(() => console.log(rig.singled.process.output().slice(-6000)));
const declare = (directWrites: boolean, size = '24M') =>
  rig.declare(`legs = ["/dev/mapper/a", "/dev/mapper/b"]\nlog = "/dev/mapper/log"
    uuid = "m"\nsize = "${size}"\ndirectReads = true\ndirectWrites = ${directWrites}\n`);
const liveLog = async (): Promise<LogStatus | undefined> =>
  ((await rig.singled.status()) as DaemonStatus).logs.find(({ state }) => state === 'live');
const extentBecomesHot = () => expect.poll(() => hotOf(rig), POLL).toEqual({ bytes: EXTENT_BYTES });
const becomesClean = () => expect.poll(liveLog, POLL).toMatchObject({ dirtyCount: 0, hot: { bytes: 0 } });
const lost = (): string[] => [...lostWrites(disks.a, writers), ...lostWrites(disks.b, writers)];

/** Starts a writer in the first extent, and waits until that is hot. */
async function heat(): Promise<Writer> {
  const writer = await rig.write(writers, 2 ** 20);
  await extentBecomesHot();
  return writer;
}

async function killDaemon(): Promise<void> {
  await rig.singled.stop('SIGKILL');
}

async function startDaemon(): Promise<void> {
  rig.singled = await startSingled(rig.machine, { args: ['--log-level', 'info', ...ARGS] });
}

beforeAll(async () => {
  disks = { a: disk('32M'), b: disk('32M'), c: disk('32M'), log: disk('1M') };
  rig = await Rig.boot(lab(), disks, ['a', 'b', 'log'], NEEDS, ARGS);
  await rig.ctl(
    'mirror create m --leg /dev/mapper/a /dev/mapper/b --log /dev/mapper/log --uuid m --size 24M --sync nosync --direct-writes --save',
  );
});

describe('a mirror with direct writes', () => {
  it('writes a busy extent without its daemon, with flushes and FUA for each leg', async () => {
    tell();
    expect(await devicesOfM(rig)).toEqual(ALL_FOUR);
    const writer = await heat();
    expect((await rig.ctl('status --no-rate')).stdout).toMatch(/ HOT\n.* 16 MiB\n/);
    await writer.more(20);
    await killDaemon();
    await writer.more(50);
    await writer.end();
    const files = (['a', 'b'] as const).map((leg) => `/sys/block/${basename(rig.machine.device(leg))}/stat`);
    const flushes = `awk '{ print $16 }' ${files.join(' ')}`;
    for (const command of [
      'sync /dev/mapper/m',
      // A disk without FUA gets a flush in its place.
      `dd if=/dev/zero of=/dev/mapper/m bs=4k seek=${HOT_BLOCK} count=1 oflag=direct,dsync status=none`,
    ]) {
      const [a = 0, b = 0, ...after] = (await sh(`${flushes}; ${command}; ${flushes}`))
        .split('\n')
        .map(Number);
      expect([(after[0] ?? 0) > a, (after[1] ?? 0) > b], command).toEqual([true, true]);
    }
  });

  it('is clean and at rest when the next daemon has found it idle', async () => {
    tell();
    await startDaemon();
    await becomesClean();
    expect(await sh('dmsetup table m-dmlog-routes | wc -l')).toBe('1');
    expect(await liveLog()).toMatchObject({ inSyncCount: 48, needsTable: null });
    expect(lost()).toEqual([]);
  });

  it('becomes clean by its default settings, and then starts no process and writes nothing', async () => {
    tell();
    await rig.singled.set({ lazyClearMs: LAZY_CLEAR_DEFAULT.milliseconds });
    const beganMs = performance.now();
    const writer = await heat();
    const hotMs = performance.now();
    await writer.end();
    const idleMs = performance.now();
    await becomesClean();
    console.log(
      `hot after ${Math.round(hotMs - beganMs)} ms, clean after ${Math.round(performance.now() - idleMs)} ms`,
    );
    await rig.ctl('flush');
    const { pid } = rig.singled.process;
    const stats = (['a', 'b', 'log'] as const).map(
      (key) => `/sys/block/${basename(rig.machine.device(key))}/stat`,
    );
    // The page faults of ended children, of the daemon and of its shells; the writes and flushes of the disks.
    const activity = `cat /proc/[0-9]*/stat 2>/dev/null | awk '$1 == ${pid} || $4 == ${pid} { print $1, $11 }'
      awk '{ print $5, $16 }' ${stats.join(' ')}`;
    const before = await sh(activity);
    expect(before.split('\n').length).toBeGreaterThan(stats.length + 1);
    // Longer than any period of the daemon, with this setting.
    await rig.singled.set({ lazyClearMs: 300 });
    expect(await sh(`sleep 3; ${activity}`)).toBe(before);
  });

  it('keeps what is hot dirty across a restart, and copies nothing for a reload', async () => {
    tell();
    const writer = await heat();
    await killDaemon();
    await startDaemon();
    await extentBecomesHot();
    // A cold region turns dirty and clean, so lazy clear has had its turn.
    await sh(put(COLD_BLOCK, 'cold'));
    await expect.poll(liveLog, POLL).toMatchObject({ dirtyCount: 32, lazyCount: 0 });
    await rig.ctl('refresh m');
    const resumed = rig.singled.lines().filter(({ msg }) => msg === 'log resumed from its image');
    expect(resumed.at(-1)).toMatchObject({ inSync: 48 });
    await extentBecomesHot();
    await writer.end();
  });

  it('cools under writes when the settings allow nothing hot', async () => {
    tell();
    const writer = await heat();
    await rig.singled.set({ hotBytesMax: 0 });
    await expect.poll(() => hotOf(rig), POLL).toEqual({ bytes: 0, why: 'the settings allow no hot region' });
    await rig.singled.set({ hotBytesMax: 2 ** 30 });
    await extentBecomesHot();
    await writer.end();
    console.log(`the slowest write, while an extent cooled and became hot: ${writer.slowestMs} ms`);
  });

  it('is refused by an older daemon, which cleans nothing, and found again after that', async () => {
    tell();
    const writer = await heat();
    await killDaemon();
    const { path } = await installReleased(rig.machine, 'singled', RELEASES[1]);
    const older = await startSingled(rig.machine, { path, args: ARGS });
    await writer.more(50);
    expect((await older.status()).logs).toEqual([]);
    expect(older.process.output()).toContain('cannot be served yet');
    await older.stop();
    expect(dirtyRegions(readImageState(disks.log))).toHaveLength(32);
    await startDaemon();
    await sh(put(COLD_BLOCK, 'again'));
    await extentBecomesHot();
    await writer.end();
    expect(await liveLog()).toMatchObject({ inSyncCount: 48, needsTable: null });
  });

  it('goes on without a leg that fails a hot write, and is cold until that leg is complete', async () => {
    tell();
    const writer = await heat();
    await rig.kill('a');
    await rig.becomes('b m-missing');
    await writer.more(100);
    expect(await hotOf(rig)).toEqual({ bytes: 0, why: 'a leg is missing' });
    await rig.heal('a');
    await readsFrom(rig, 'b', 'a');
    await extentBecomesHot();
    await writer.end();
    console.log(`the slowest write, with a dead leg: ${writer.slowestMs} ms`);
    expect(lost()).toEqual([]);
  });

  it('goes on without a leg that fails only a flush, of which no request tells', async () => {
    tell();
    const writer = await heat();
    // The daemon waits for device-mapper's events. Its slow poll would pass the rest of this test too.
    const polled = `cd /proc/${rig.singled.process.pid}
      for fd in $(cat fdinfo/* 2>/dev/null | awk '$1 == "tfd:" { print $2 }'); do readlink fd/$fd || :; done`;
    await expect.poll(() => sh(polled), POLL).toContain('/dev/mapper/control');
    await writer.end();
    await rig.failWrites('b');
    const ms = await sh('t=$(date +%s%3N); sync /dev/mapper/m; echo $(($(date +%s%3N) - t))');
    console.log(`a flush, with a dead leg: ${ms} ms`);
    await rig.becomes('a m-missing');
    await rig.heal('b');
    await readsFrom(rig, 'a', 'b');
  });

  it.for([
    [
      'a hot write',
      'b',
      `echo new | dd of=/dev/mapper/m bs=4k seek=${HOT_BLOCK} oflag=direct conv=sync,notrunc`,
    ],
    ['a flush', 'a', 'sync /dev/mapper/m'],
  ] as const)(
    'drops a leg that has failed %s while no daemon ran, and works again',
    async ([, leg, command]) => {
      tell();
      const other: Leg = leg === 'a' ? 'b' : 'a';
      const writer = await heat();
      await killDaemon();
      await writer.end();
      await rig.failWrites(leg);
      const events = () => sh('dmsetup info -c --noheadings -o events m-dmlog-reads m-dmlog-writes');
      const before = await events();
      const held = await rig.machine.start(command);
      await expect.poll(events, POLL).not.toBe(before);
      await rig.heal(leg);
      await startDaemon();
      expect(await held.exited).toBe(0);
      await readsFrom(rig, other, leg);
      expect(await sh(`${get(HOT_BLOCK, 'a')}; ${get(HOT_BLOCK, 'b')}`)).toBe('new\nnew');
      expect(lost()).toEqual([]);
    },
  );

  it('is switched off and on under a mounted file system, wherever the command is ended, and grows', async () => {
    tell();
    writers.length = 0;
    await sh('mkfs.ext4 -q -F -b 4096 /dev/mapper/m; mkdir -p /mnt; mount /dev/mapper/m /mnt');
    const busy = await rig.machine.start(
      `perl -MIO::Handle -e 'open my $f, ">", "/mnt/file" or die; until (-e "/run/stop") { syswrite $f, "x" or die; $f->sync or die; select undef, undef, undef, 0.02 }'`,
    );
    await becomesHot(rig);
    for (const [isOn, counts] of BREAKS) {
      for (const count of counts) {
        await declare(!isOn);
        expect(await breakOff(rig, 'adjust m', count)).toBe(true);
        await declare(isOn);
        await rig.ctl('adjust m');
        expect(await devicesOfM(rig), `ended after ${count}`).toEqual(isOn ? ALL_FOUR : ALL_THREE);
      }
      await declare(!isOn);
      expect((await rig.ctl('adjust m')).stdout).toBe(`m: direct writes are ${isOn ? 'off' : 'on'}\n`);
      expect(await devicesOfM(rig)).toEqual(isOn ? ALL_THREE : ALL_FOUR);
    }
    await becomesHot(rig);
    await declare(true, '32M');
    await rig.ctl('adjust m');
    await sh(`fsfreeze -f /mnt; fsfreeze -u /mnt; ${put(8000, 'grown')}; touch /run/stop`);
    expect(await busy.exited).toBe(0);
    await sh('umount /mnt; e2fsck -fn /dev/mapper/m');
    await readsFrom(rig, 'b', 'a');
    await rig.ctl('flush');
    expect(await liveLog()).toMatchObject({ dirtyCount: 0, hot: { bytes: 0 } });
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('is clean after it was taken down hot, and copies what was hot at a bare removal or a power cut', async () => {
    tell();
    const inSyncAtStart = () =>
      rig.singled.lines().findLast(({ msg }) => msg === 'log resumed from its image');
    await (await heat()).end();
    await rig.ctl('down m');
    expect(await devicesOfM(rig)).toEqual([]);
    await rig.ctl('up m');
    expect(inSyncAtStart()).toMatchObject({ inSync: 64 });
    // All legs fail a hot write, and the kernel forgets that before any daemon has seen it.
    const writer = await heat();
    await killDaemon();
    await writer.end();
    await Promise.all([rig.failWrites('a'), rig.failWrites('b')]);
    await sh(
      `if dd if=/dev/zero of=/dev/mapper/m bs=4k seek=${HOT_BLOCK} count=1 oflag=direct; then exit 1; fi`,
    );
    await Promise.all([rig.heal('a'), rig.heal('b')]);
    const removal = await rig.machine.start('dmsetup remove m');
    await expect
      .poll(() => sh('ls /sys/block/dm-*/dm/name | xargs cat'), POLL)
      .not.toContain('m-dmlog-reads');
    await startDaemon();
    expect(await removal.exited).toBe(0);
    await expect.poll(async () => (await rig.singled.status()).logs, POLL).toEqual([]);
    await rig.ctl('up m');
    expect(inSyncAtStart()).toMatchObject({ inSync: 32 });
    await rig.ctl('wait m');
    await heat();
    // What a hot write leaves that has reached one leg.
    await sh(`echo torn | dd of=/dev/mapper/a bs=4k seek=${HOT_BLOCK} oflag=direct conv=sync,notrunc,fsync`);
    await rig.machine.powerCut();
    expect(legsEqual(disks.a, disks.b)).toBe(false);
    rig = await Rig.boot(lab(), disks, ['a', 'b', 'log'], NEEDS, ARGS);
    await rig.machine.run('mkdir -p /etc/dmlog/mirrors.d');
    await declare(true, '32M');
    await rig.ctl('up m');
    expect(inSyncAtStart()).toMatchObject({ inSync: 32 });
    await rig.ctl('wait m');
    await rig.ctl('down m');
    expect(lost()).toEqual([]);
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });
});
