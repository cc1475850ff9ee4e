import { afterAll, beforeAll, describe, expect, it, onTestFailed, vi } from 'vitest';
import { disk } from '../src/index.js';
import { installReleased, RELEASES_WITH_LEGS } from '../src/released.js';
import { startSingled } from '../src/singled.js';
import { HTTP_SOCKET, Observer } from './health-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** Trouble that no request of the kernel tells of. Each case leaves the mirror well for the next. */
const lab = useLab();

/** Each host has one disk, with a WWID and data of its own. */
const SCSI = 'scsi_debug add_host=3 per_host_store=1 vpd_use_hostno=1 dev_size_mb=4 delay=0';
const [LEG, BELOW, LOG] = [0, 1, 2];
const directoryOf = (host: number): string => `/sys/bus/scsi/devices/${host}:0:0:0`;
const nodeOf = (host: number): string => `/dev/$(ls ${directoryOf(host)}/block)`;
/** A name that lasts, as udev would give it. */
const linkOf = (host: number): string => `/dev/disk/by-id/scsi-${host}`;
const write = (block: number): string =>
  `dd if=/dev/urandom of=/dev/mapper/m bs=64k seek=${block} count=1 oflag=direct conv=fsync`;
/** Reads and flushes pass. Writes wait until the table is exchanged. */
const delaying = (device: string): string =>
  `delay ${[0, 600_000, 0].map((ms) => `${device} 0 ${ms}`).join(' ')}`;

describe('a mirror on a SCSI disk and on a volume', () => {
  const disks = { a: disk('4M'), b: disk('1M'), c: disk('1M'), log: disk('1M') };
  let rig: Rig;
  let observer: Observer;

  const run = (script: string) => rig.machine.run(script);
  const pull = (host: number) => run(`echo 1 >${directoryOf(host)}/delete`);
  const exchange = (name: string, target: string) =>
    run(`dmsetup load ${name} --table "0 8192 ${target}" && dmsetup resume --noflush --nolockfs ${name}`);
  const tell = () => onTestFailed(() => console.log(rig.singled.process.output().slice(-6000)));

  /** No region is dirty, so the daemon has no reason to touch a disk. */
  async function becomesIdle(): Promise<void> {
    await vi.waitFor(async () => {
      await rig.ctl('flush m');
      expect((await rig.singled.status()).logs).toMatchObject([{ dirtyCount: 0 }]);
    }, SLOW);
  }

  async function plug(host: number): Promise<void> {
    await run(`echo 0 0 0 >/sys/class/scsi_host/host${host}/scan`);
    await vi.waitFor(() => run(`test -b ${nodeOf(host)}`), SLOW);
    await run(`mkdir -p /dev/disk/by-id && ln -sfn ${nodeOf(host)} ${linkOf(host)}`);
  }

  beforeAll(async () => {
    const modules = ['dm-delay', 'sd_mod', SCSI];
    rig = await Rig.boot(lab(), disks, [], { modules }, ['--http', HTTP_SOCKET]);
    for (const host of [LEG, BELOW, LOG]) await plug(host);
    observer = await Observer.start(rig);
    await run(`set -e; mkdir -p /etc/dmlog/mirrors.d
      dmsetup create b1 --table "0 8192 linear ${nodeOf(BELOW)} 0"
      dmsetup create b --uuid LEG-b --table "0 8192 linear /dev/mapper/b1 0"
      printf 'legs = ["%s", "/dev/mapper/b"]\\nlog = "%s"\\nregionSize = "64K"\\n' ${linkOf(LEG)} ${linkOf(LOG)} \\
        >/etc/dmlog/mirrors.d/m.toml`);
  });
  afterAll(() => rig?.machine.powerCut());

  it('is a problem while it is declared and down', async () => {
    await observer.hears('mirror-down', /dmlogctl up m/);
    await observer.sees(
      'down',
      /no logs\nm is declared, and is down/,
      /^dmlog_declared_mirror_up\{name="m",at_boot="true"\} 0$/m,
    );
    await rig.ctl('up m');
    await observer.hears('mirror-up', /m is up/);
    await observer.becomesWell();
  });

  it('is watched without a write or a process', async () => {
    await becomesIdle();
    // Completed writes of the disks, the daemon's children, and the page faults of those that have ended.
    const traces = async () =>
      (
        await run(`pid=${(await rig.singled.status()).pid}; awk '{ print $5 }' /sys/block/sd*/stat
          cat /proc/$pid/task/*/children; awk '{ print $11 }' /proc/$pid/stat`)
      ).stdout;
    const before = await traces();
    for (const state of ['offline', 'running']) {
      await run(`echo ${state} >${directoryOf(BELOW)}/state`);
      await observer.hears(state === 'offline' ? 'device-gone' : 'device-answers', /leg b /);
    }
    expect(await traces()).toBe(before);
  });

  it.each([
    ['suspended', 'dmsetup suspend m', 'dmsetup resume m'],
    ['table-loaded', 'dmsetup table m | dmsetup load m', 'dmsetup clear m'],
  ])('has the problem %s after %s', async (code, cause, cure) => {
    await run(cause);
    expect(await observer.doctor()).toBe(`1 ${code}`);
    await run(cure);
    await observer.becomesWell();
  });

  it('is not known to be well while the daemon does not answer', async () => {
    await rig.singled.process.kill('SIGSTOP');
    const { code, stdout } = await rig.ctl('doctor', false);
    await rig.singled.process.kill('SIGCONT');
    expect({ code, stdout }).toEqual({ code: 1, stdout: expect.stringContaining('writes to m wait') });
  });

  it('has a leg that hangs, and status and doctor end meanwhile', async () => {
    tell();
    await run('dmsetup suspend --nolockfs b1');
    const writing = await rig.machine.start(write(20));
    await observer.hears('device-hangs', /leg b .*b1 is suspended/);
    await observer.sees(
      'leg-hangs',
      /leg b \S+ hangs/,
      /^dmlog_device_fault_since_seconds\{.*device="b",kind="hangs"/m,
    );
    await run('dmsetup resume b1');
    await writing.exited;
    await observer.hears('device-answers', /leg b /);
    await observer.becomesWell();
  });

  it('is well beside a mirror whose log device hangs, and one with a log in memory whose leg hangs', async () => {
    tell();
    await rig.plug('c', 'log');
    await rig.ctl(`mirror create n --leg ${rig.machine.device('b')} /dev/mapper/c --log /dev/mapper/log`);
    await run(`set -e; for leg in y z; do dmsetup create $leg --table "0 2048 linear ${rig.machine.device('a')} 0"; done
      dmsetup create o --table "0 2048 mirror userspace 4 O core 128 nosync 2 /dev/mapper/y 0 /dev/mapper/z 0"`);
    await rig.ctl('wait n');
    await rig.ctl('flush n');
    await run('dmsetup suspend --nolockfs log && dmsetup suspend --nolockfs z');
    const writing = await rig.machine.start(write(2).replace('mapper/m', 'mapper/n'));
    await expect.poll(() => observer.doctor(), SLOW).toMatch(/^1 (log-hangs leg-hangs|leg-hangs log-hangs)$/);
    expect((await rig.ctl('status --columns name,health')).stdout).toMatch(
      /m +ok\nn +log hangs\no +leg hangs/,
    );
    await run('dmsetup resume log && dmsetup resume z');
    await writing.exited;
    await run('dmsetup remove --retry n o y z');
  });

  it('hangs itself where a leg holds writes without counting them', async () => {
    tell();
    await exchange('b', delaying('/dev/mapper/b1'));
    const writing = await rig.machine.start(write(20));
    await observer.hears('device-hangs', /m completes no writes/);
    expect(await observer.doctor()).toBe('1 mirror-hangs');
    await exchange('b', 'linear /dev/mapper/b1 0');
    await writing.exited;
    await observer.becomesWell();
  });

  it('has a resync that a disk holds without an error', async () => {
    tell();
    await exchange('b1', delaying(nodeOf(BELOW)));
    await run(
      `dmsetup table m | sed 's/userspace 4 \\(.*\\) 128 /userspace 5 \\1 128 sync /' | dmsetup load m; dmsetup resume m`,
    );
    expect(await observer.doctor()).toMatch(/^1 .*(resync|rebuild)/);
    await observer.hears('device-hangs', /b completes no writes/);
    await expect.poll(() => observer.doctor(), SLOW).toMatch(/^1 leg-hangs resync-stalled/);
    await exchange('b1', `linear ${nodeOf(BELOW)} 0`);
    await observer.becomesWell();
  });

  it('loses a leg while it is idle, and takes it back at the next write', async () => {
    tell();
    await becomesIdle();
    await pull(LEG);
    await observer.hears('device-gone', /leg sd. .*was removed/);
    await observer.sees(
      'leg-gone',
      /is gone: sd. was removed\n.*leg replace m/,
      /role="leg",device="sd.",kind="gone"/,
    );
    await plug(LEG);
    await run(write(30));
    await observer.becomesWell();
  });

  it('loses its log device while it is idle, and is given it again', async () => {
    tell();
    await becomesIdle();
    await pull(LOG);
    await observer.hears('device-gone', /log device sd. .*was removed/);
    expect(await observer.doctor()).toBe('1 log-gone');
    await plug(LOG);
    await run(write(40));
    await expect.poll(() => observer.doctor(), SLOW).toBe('1 log-missing');
    await rig.ctl(`mirror log m ${linkOf(LOG)}`);
    await observer.becomesWell();
  });

  it('loses the disk below a leg while it is idle, and the leg is replaced', async () => {
    tell();
    await becomesIdle();
    await pull(BELOW);
    await observer.hears('device-gone', /leg b .*sd. was removed/);
    expect(await observer.doctor()).toBe('1 leg-gone');
    await rig.plug('a');
    await rig.ctl('leg replace m /dev/mapper/b /dev/mapper/a');
    await observer.becomesWell();
  });

  it.each(RELEASES_WITH_LEGS)('is judged with the daemon of %s, which watches no device', async (release) => {
    await becomesIdle();
    await rig.singled.stop();
    const { path } = await installReleased(rig.machine, 'singled', release);
    rig.singled = await startSingled(rig.machine, { path });
    await observer.becomesWell();
    await run(`cd /etc/dmlog/mirrors.d; cp m.toml n.toml; echo offline >${directoryOf(LEG)}/state`);
    expect(await observer.doctor()).toMatch(/^1 down leg-gone/);
    expect((await rig.ctl('status')).stdout).toContain('n is declared, and is down');
    await run(`rm /etc/dmlog/mirrors.d/n.toml; echo running >${directoryOf(LEG)}/state`);
  });
});
