import { basename } from 'node:path';
import { beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { lostWrites, type Writer } from './block-writer.js';
import { ALL_THREE, breakOff, devicesOfM, get, output, POLL, put, readsFrom, readsOf } from './direct-rig.js';
import { HTTP_SOCKET, httpGet } from './health-rig.js';
import { type Disks, DMLOGCTL, type Leg, Rig } from './legs-rig.js';
import { useLab } from './support.js';

/** A mirror of one machine with direct reads. Each test builds on the last. */
const lab = useLab({ isSequence: true });
const NEEDS = { modules: ['dm-delay', 'dm-dust', 'dm-flakey', 'loop'] };
const upTo = (last: number): number[] => Array.from({ length: last }, (_, i) => i + 1);
/** From on and from off: after which of its commands a switch is ended. Each of the few leaves another state. */
const BREAKS: readonly (readonly [boolean, readonly number[]])[] = [
  [true, process.env['DMLOG_LAB_LONG'] === '1' ? upTo(4) : [3]],
  [false, process.env['DMLOG_LAB_LONG'] === '1' ? upTo(7) : [1, 6]],
];
let disks: Disks;
let rig: Rig;

const sh = (script: string) => output(rig, script);
const declare = (directReads: boolean, size = '24M') =>
  rig.declare(`legs = ["/dev/mapper/a", "/dev/mapper/b"]
    log = "/dev/mapper/log"\nuuid = "m"\nsize = "${size}"\ndirectReads = ${directReads}\n`);
const problems = async (): Promise<string[]> =>
  JSON.parse((await rig.ctl('doctor --json', false)).stdout).findings.flatMap(
    ({ code }: { code?: string }) => code ?? [],
  );
const restart = async (...args: string[]) => {
  rig.singled = await startSingled(rig.machine, { args: ['--log-level', 'info', ...args] });
};
const tell = () => onTestFailed(() => console.log(rig.singled.process.output().slice(-6000)));

/** These sectors cannot be read until they are written. */
const spoil = (leg: Leg, ...sectors: number[]) =>
  sh(`dmsetup table ${leg} | grep -q dust || {
      dmsetup load ${leg} --table "0 ${rig.sectors} dust ${rig.machine.device(leg)} 0 512"; dmsetup resume ${leg}
      dmsetup message ${leg} 0 enable; }
    ${sectors.map((sector) => `dmsetup message ${leg} 0 addbadblock ${sector}`).join('\n')}`);
const repairOf = async (leg: Leg) => (await readsOf(rig))?.repairs.find((repair) => repair.leg === leg);

beforeAll(async () => {
  disks = { a: disk('32M'), b: disk('32M'), c: disk('32M'), log: disk('1M') };
  disks.a.randomize(1);
  rig = await Rig.boot(lab(), disks, ['a', 'b', 'c', 'log'], NEEDS, ['--http', HTTP_SOCKET]);
  await rig.singled.set({ lazyClearMs: 300 });
  await rig.ctl(
    'mirror create m --leg /dev/mapper/a /dev/mapper/b --log /dev/mapper/log --uuid m --size 24M --direct-reads --save',
  );
});

describe('a mirror with direct reads', () => {
  it('is one mirror in every command and on the page, and blkid sees no inner device', async () => {
    tell();
    await readsFrom(rig, 'a', 'b');
    expect(await devicesOfM(rig)).toEqual(ALL_THREE);
    await sh('mkfs.ext4 -q -F -b 4096 -L data /dev/mapper/m');
    const said =
      await sh(`for c in 'status --no-rate' 'wait m' 'scrub m' 'refresh m' 'recover m' 'adjust m' 'up m'
      do ${DMLOGCTL} $c; done`);
    expect(said).toMatch(/^m .*\bAA\b.*m: all legs are equal.*m \(m\): table reloaded.*m is as declared/ms);
    expect(said).not.toContain('dmlog-');
    const page = await sh(httpGet('/api/status'));
    expect(JSON.parse(page).logs).toMatchObject([{ dmName: 'm' }]);
    expect(page + (await sh(httpGet('/metrics')))).not.toContain('m-dmlog-');
    await expect.poll(problems, POLL).toEqual([]);
    const label = (name: string) => sh(`blkid -p -o value -s LABEL /dev/mapper/${name} || true`);
    expect(await Promise.all(ALL_THREE.map(label))).toEqual(['data', '', '']);
  });

  it('reads a file with at most twice the requests of a bare disk, while no daemon runs', async () => {
    await sh('mkdir -p /mnt; mount /dev/mapper/m /mnt; head -c 8M /dev/urandom >/mnt/file; umount /mnt');
    await readsFrom(rig, 'a', 'b');
    await rig.singled.stop('SIGKILL');
    const requests = async (device: string, leg: Leg): Promise<number[]> => {
      const count = `awk '{ print $1 }' /sys/class/block/$(basename ${rig.machine.device(leg)})/stat`;
      const said = await sh(`echo 3 >/proc/sys/vm/drop_caches; mount -o ro ${device} /mnt; before=$(${count})
        cksum </mnt/file; echo $(($(${count}) - before)); umount /mnt`);
      return said.split(/\s/).map(Number);
    };
    await sh(
      `dd if=/dev/mapper/m of=/dev/mapper/c bs=1M conv=fsync status=none; blockdev --setro /dev/mapper/m`,
    );
    const [sum, bytes, bare = 0] = await requests('/dev/mapper/c', 'c');
    const [mirrorSum, , mirrored] = await requests('/dev/mapper/m', 'a');
    expect([mirrorSum, bytes]).toEqual([sum, 8 * 2 ** 20]);
    expect(mirrored).toBeGreaterThan(0);
    expect(mirrored).toBeLessThanOrEqual(2 * bare);
    // No fsync: dd would send it after the refusal too, and a flush may wait for the daemon.
    const write = 'dd if=/dev/zero of=/dev/mapper/m bs=4k seek=5000 count=1 oflag=direct status=none';
    expect(await sh(`${write} 2>&1 || true`)).toMatch(/not permitted|Read-only/);
    await sh('blockdev --setrw /dev/mapper/m');
    await restart();
    await readsFrom(rig, 'a', 'b');
  });

  it('stops reading a leg before a write is acknowledged without it, and until its copy has ended', async () => {
    tell();
    await sh(put(5000, 'old'));
    await rig.singled.set({ resyncRateMax: 1 });
    await rig.kill('a');
    // The daemon gets no time after the acknowledgement.
    const { pid } = await rig.singled.status();
    const [state, legs] = (
      await sh(`${put(1000, 'new')}; kill -STOP ${pid}
        dmsetup info -c --noheadings -o suspended m-dmlog-reads; dmsetup deps -o devname m-dmlog-reads
        kill -CONT ${pid}`)
    ).split('\n');
    expect(state === 'Suspended' || !legs?.includes('(a)'), `${state} ${legs}`).toBe(true);
    for (const block of [2000, 3000, 4000, 5000]) await sh(put(block, 'new'));
    await readsFrom(rig, 'b');
    await rig.heal('a');
    await rig.becomes(/^b a$/);
    await readsFrom(rig, 'b');
    expect(await sh(`${get(5000, 'a')}; ${get(5000)}`)).toBe('old\nnew');
    await rig.singled.set({ resyncRateMax: 0 });
    await readsFrom(rig, 'b', 'a');
    expect(await sh(get(5000, 'a'))).toBe('new');
  });

  it('has bad sectors rewritten: the one that a read met, and those that none did', async () => {
    tell();
    await spoil('b', 8 * 5000 + 1, 8 * 100);
    expect(await sh(get(5000))).toBe('new');
    await expect.poll(() => repairOf('b'), POLL).toMatchObject({ isRunning: false, repairedSectors: 16 });
    await readsFrom(rig, 'b', 'a');
    await sh('dd if=/dev/mapper/b of=/dev/null bs=1M iflag=direct status=none');
    expect(await sh(get(5000, 'b'))).toBe('new');
    expect(await rig.look()).toBe('b a in sync');
  });

  it('names a sector that no leg has until it is written, and reads all others', async () => {
    tell();
    for (const leg of ['a', 'b'] as const) await spoil(leg, 8 * 4000);
    expect(await sh(`(set -e; ${get(4000)}) 2>&1 || true`)).toContain('Input/output error');
    await expect.poll(() => repairOf('a'), POLL).toMatchObject({ lostSectors: 8, firstLostSector: 8 * 4000 });
    expect(await problems()).toContain('sectors-lost');
    await expect.poll(() => sh(`${get(5000)} || true`).catch(String), POLL).toBe('new');
    await sh(put(4000, 'again'));
    await expect.poll(problems, POLL).toEqual([]);
    expect(await sh(get(4000))).toBe('again');
  });

  it('drops a dead leg that only reads have met', async () => {
    tell();
    await readsFrom(rig, 'b', 'a');
    await rig.kill('b');
    expect(await sh(get(5000))).toBe('new');
    await rig.becomes('a m-missing');
    await readsFrom(rig, 'a');
    await rig.heal('b');
    await readsFrom(rig, 'a', 'b');
  });

  it('is switched off and on under writes, wherever the command is ended', async () => {
    tell();
    const writers: Writer[] = [];
    const writer = await rig.write(writers, 2 ** 20);
    for (const [isOn, counts] of BREAKS) {
      for (const count of counts) {
        await declare(!isOn);
        expect(await breakOff(rig, 'adjust m', count)).toBe(true);
        await declare(isOn);
        await rig.ctl('adjust m');
        await writer.more(5);
        expect(await devicesOfM(rig), `ended after ${count}`).toEqual(isOn ? ALL_THREE : ['m']);
      }
      await declare(!isOn);
      await rig.ctl('adjust m');
      await writer.more(5);
      expect(await devicesOfM(rig)).toEqual(isOn ? ['m'] : ALL_THREE);
    }
    await writer.end();
    await readsFrom(rig, 'a', 'b');
    await expect.poll(problems, POLL).toEqual([]);
    expect([...lostWrites(disks.a, writers), ...lostWrites(disks.b, writers)]).toEqual([]);
  });

  it('grows and is frozen under a mounted file system, and passes discards and flushes to each leg', async () => {
    tell();
    await sh('mkfs.ext4 -q -F -b 4096 /dev/mapper/m; mount /dev/mapper/m /mnt; echo kept >/mnt/file');
    await declare(true, '32M');
    await rig.ctl('adjust m');
    expect(await sh('blockdev --getsize64 /dev/mapper/m')).toBe(String(32 * 2 ** 20));
    await sh('fsfreeze -f /mnt; fsfreeze -u /mnt; umount /mnt; e2fsck -fn /dev/mapper/m');
    await readsFrom(rig, 'a', 'b');
    await rig.ctl('flush');
    // Only the mirror flushes the legs from now on.
    await rig.singled.set({ lazyClearMs: 3_600_000 });
    const [DISCARDS, FLUSHES] = [12, 16];
    for (const [field, command] of [
      [DISCARDS, 'blkdiscard -f -o 30M -l 1M /dev/mapper/m'],
      [FLUSHES, 'sync /dev/mapper/m'],
      // A disk without FUA gets a flush in its place.
      [FLUSHES, 'dd if=/dev/zero of=/dev/mapper/m bs=4k count=1 oflag=direct,dsync status=none'],
    ] as const) {
      const files = (['a', 'b'] as const).map(
        (leg) => `/sys/block/${basename(rig.machine.device(leg))}/stat`,
      );
      const counts = `awk '{ print $${field} }' ${files.join(' ')}`;
      const [a = 0, b = 0, ...after] = (await sh(`${counts}; ${command}; ${counts}`)).split('\n').map(Number);
      expect([(after[0] ?? 0) > a, (after[1] ?? 0) > b], command).toEqual([true, true]);
    }
  });

  it('takes flushes as soon as it has a leg with a write cache', async () => {
    const cache = () => sh('cat /sys/block/dm-$(dmsetup info -c --noheadings -o minor n)/queue/write_cache');
    await sh('modprobe brd rd_nr=2 rd_size=4096');
    await rig.ctl('mirror create n --leg /dev/ram0 /dev/ram1 --direct-reads');
    expect(await cache()).toBe('write through');
    await rig.ctl('leg add n /dev/mapper/c --force');
    await expect.poll(cache, POLL).toBe('write back');
    await rig.ctl('mirror remove n');
  });

  it('keeps sectors of 4,096 bytes when it is switched on', async () => {
    const legs = await sh(
      `for leg in 1 2; do truncate -s 4M /run/$leg; losetup -f --show -b 4096 /run/$leg; done`,
    );
    const file = '/etc/dmlog/mirrors.d/large.toml';
    await rig.machine.run(`cat >${file}`, { input: `legs = ${JSON.stringify(legs.split('\n'))}\n` });
    await rig.ctl('up large --force');
    const said = await sh(`echo 'directReads = true' >>${file}; ${DMLOGCTL} adjust large
      blockdev --getss /dev/mapper/large; ${DMLOGCTL} down large; rm ${file}`);
    expect(said).toBe('large: direct reads are on\n4096');
  });

  it('comes and goes as a whole, also after a start that was ended', async () => {
    tell();
    await rig.machine.dmRemove('m');
    await expect.poll(() => devicesOfM(rig), POLL).toEqual([]);
    for (const count of [1, 2, 3]) {
      expect(await breakOff(rig, 'up m', count)).toBe(true);
      if (count === 1) expect(await problems()).toContain('half-made');
      if (count === 1) expect(await rig.agent('monitor')).toBe('1 m is half made');
      if (count === 2) await rig.ctl('down m');
      await rig.ctl('up m');
      await readsFrom(rig, 'a', 'b');
      if (count === 1) expect([await rig.agent('monitor'), await rig.agent('stop')]).toEqual(['0 ', '0 ']);
      else await rig.ctl('down m');
      expect(await devicesOfM(rig)).toEqual([]);
    }
    expect(legsEqual(disks.a, disks.b)).toBe(true);
    expect(await rig.machine.dmesg()).not.toMatch(/Request timed out/);
  });

  it('is not read from a leg that has failed an fsync, where legs are left to the operator', async () => {
    tell();
    await rig.singled.stop();
    await sh(`echo 'deadLegs = "hold"' >/run/hold.toml`);
    await restart('--config', '/run/hold.toml');
    await rig.ctl('up m');
    await readsFrom(rig, 'a', 'b');
    await rig.failWrites('a');
    const fsync = await rig.machine.start('sync /dev/mapper/m');
    const status = () => sh('dmsetup status --noflush m-dmlog-writes');
    await expect.poll(status, POLL).toMatch(/ DA /);
    await expect.poll(() => readsOf(rig), POLL).toMatchObject({ path: 'indirect', why: 'a leg has failed' });
    // The kernel still knows the leg. If it had forgotten, it would write one leg alone.
    expect(await status()).toMatch(/ 63\/64 1 DA /);
    await rig.heal('a');
    await rig.ctl('recover m');
    await fsync.exited;
    await readsFrom(rig, 'b', 'a');
  });
});
