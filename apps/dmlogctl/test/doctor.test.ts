import fs from 'node:fs';
import path from 'node:path';
import { ControlServer } from '@dmlog/daemon/internal';
import pino from 'pino';
import { describe, expect, it, onTestFinished } from 'vitest';
import { processFindings } from '../src/doctor/process.js';
import { unitOrderFindings } from '../src/doctor/unit.js';
import { fakeDmsetup, run, scratch, TestDaemon } from './helpers/daemon.js';
import { CLUSTER, daemonStatus, logStatus } from './helpers/status.js';

interface Finding {
  readonly level: string;
  readonly what: string;
  readonly advice: string;
}

/** What `doctor` says of a daemon with this status. */
async function findingsOf(answer: unknown, environment: Parameters<typeof run>[1] = {}): Promise<Finding[]> {
  const socket = path.join(scratch(), 'c.sock');
  const status = () => answer;
  const server = new ControlServer({ path: socket, methods: { status }, logger: pino({ level: 'silent' }) });
  await server.listen();
  onTestFinished(() => server.close());
  const { out } = await run(['--control-socket', socket, 'doctor', '--json'], environment);
  return JSON.parse(out).findings;
}

/** What it says of a socket with this buffer. */
async function findings(transport: Record<string, number>): Promise<Finding[]> {
  const found = await findingsOf({ ...daemonStatus([]), transport: { name: 'batch', ...transport } });
  return found.filter(({ what }) => what.includes('receive buffer'));
}

it('doctor says what to do where the kernel granted a smaller receive buffer than was asked for', async () => {
  expect(await findings({ receiveBufferAskedBytes: 8 << 20, receiveBufferGrantedBytes: 208 << 10 })).toEqual([
    {
      level: 'note',
      what: expect.stringContaining('has 208 KiB instead of the requested 8 MiB'),
      advice: expect.stringContaining('net.core.rmem_max=8388608'),
    },
  ]);
  expect(await findings({})).toEqual([]);
  const daemon = await TestDaemon.start();
  expect((await daemon.ctl(['doctor'])).out).toContain('the receive buffer has the requested size (8 MiB)');
});

it('doctor wants a watchdog where logs are clustered: a node that goes down last has no quorum for its last writes', async () => {
  const sysfsRoot = scratch();
  const about = async (cluster: boolean) => {
    const log = logStatus('u', cluster ? { type: 'clustered-core', cluster: CLUSTER } : {});
    const found = await findingsOf(daemonStatus([log]), { sysfsRoot });
    return found.filter(({ what }) => what.includes('watchdog')).map(({ level }) => level);
  };
  expect([await about(false), await about(true)]).toEqual([[], ['note']]);
  fs.mkdirSync(path.join(sysfsRoot, 'class/watchdog/watchdog0'), { recursive: true });
  expect(await about(true)).toEqual(['ok']);
});

/** What systemd 252 says of the units as they are shipped. */
const SHOWN = (program: string, before: string, after: string): string => `\
Requires=dmlog.slice -.mount
Wants=${before.includes('remote') ? 'remote' : 'local'}-fs-pre.target modprobe@dm_log_userspace.service
Conflicts=lvm2-cmirrord.service cmirrord.service
${before}
${after}
LoadState=loaded
NeedDaemonReload=no
DefaultDependencies=no
IgnoreOnIsolate=yes
ExecStart={ path=/usr/bin/node ; argv[]=@${program} /usr/lib/node_modules/x/dist/cli.cjs ; ignore_errors=no ; pid=0 }
`;

describe('doctor', () => {
  it('looks at the process of the daemon: rights, memory, unit, and corosync beside clusterd', () => {
    const root = scratch();
    const put = (file: string, text: string): void => {
      fs.mkdirSync(path.dirname(`${root}/${file}`), { recursive: true });
      fs.writeFileSync(`${root}/${file}`, text);
    };
    const found = (program: string) =>
      processFindings(root, { pid: 7, program }).map(([level, what]) => `${level} ${what}`);
    expect(found('singled')).toEqual([expect.stringContaining('note the process of the daemon (7)')]);
    put('7/status', 'VmSwap:\t       0 kB\nCapEff:\t000001ffffffffff\n');
    put('7/oom_score_adj', '-1000\n');
    put('7/cgroup', '0::/dmlog.slice/clusterd.service\n');
    put('8/comm', 'corosync\n');
    put('sys/vm/watermark_boost_factor', '0\n');
    expect(found('clusterd').filter((one) => !one.startsWith('ok '))).toEqual([]);
    put('8/root/etc/corosync/corosync.conf', 'quorum {\n  provider: corosync_votequorum\n}\n');
    expect(found('clusterd')).toContain('ok corosync runs');
    put('8/root/etc/corosync/corosync.conf', 'totem {\n  version: 2\n}\n# provider: corosync_votequorum\n');
    expect(found('clusterd')).toContainEqual(
      expect.stringMatching(/^problem corosync has no quorum provider/),
    );
    fs.rmSync(`${root}/8`, { recursive: true });
    put('7/status', 'VmSwap:\t      12 kB\nCapEff:\t0000000000001000\n');
    put('7/oom_score_adj', '0\n');
    put('sys/vm/watermark_boost_factor', '15000\n');
    put('7/cgroup', '0::/user.slice/session-1.scope\n');
    expect(found('clusterd')).toEqual([
      expect.stringMatching(/^problem .* lacks CAP_SYS_ADMIN:/),
      expect.stringMatching(/^problem 12 KiB of the daemon are in swap/),
      expect.stringMatching(/^note .*oom_score_adj 0/),
      expect.stringMatching(/^note vm.watermark_boost_factor is 15000/),
      expect.stringMatching(/^note the daemon is not run by a unit/),
      expect.stringMatching(/^problem corosync does not run/),
    ]);
    put('7/status', 'CapEff:\t0000000000201000\n');
    expect(found('singled')[0]).toMatch(/^note the daemon lacks CAP_IPC_LOCK, CAP_SYS_RESOURCE/);
  });

  it('looks at the order of the unit: before mounts, and until the last unmount', () => {
    const singled = SHOWN('singled', 'Before=lvm2-monitor.service local-fs-pre.target', 'After=-.mount');
    const clusterd = SHOWN('clusterd', 'Before=remote-fs-pre.target', 'After=-.mount');
    const found = (program: string, shown: string) =>
      unitOrderFindings(program, shown).map(([level, what, advice]) => {
        expect(advice === '').toBe(level === 'ok');
        return `${level} ${what}`;
      });
    expect(found('singled', singled)).toEqual([expect.stringMatching(/^ok singled.service starts before/)]);
    expect(found('clusterd', clusterd)).toEqual([
      expect.stringMatching(/^ok clusterd.service starts before/),
    ]);
    for (const [shown, program, from, to, said] of [
      [singled, 'singled', 'DaemonReload=no', 'DaemonReload=yes', /^note .* its file has changed/],
      [singled, 'singled', 'Dependencies=no', 'Dependencies=yes', /^problem .* a shutdown stops it/],
      [singled, 'singled', 'Conflicts=', 'Conflicts=umount.target ', /^problem .* a shutdown stops it/],
      [singled, 'singled', 'Isolate=yes', 'Isolate=no', /^problem .* rescue mode, stops it/],
      [singled, 'singled', 'local-fs-pre.target\n', '\n', /^problem .* may be mounted before it answers/],
      [singled, 'singled', 'Wants=local-fs-pre.target', 'Wants=', /^note .* does not pull it in/],
      [singled, 'singled', '=@singled', '=singled', /^problem .* the end of a shutdown kills it/],
      [
        clusterd,
        'clusterd',
        'Before=remote-fs-pre',
        'Before=local-fs-pre',
        /^problem .* with _netdev on its mirrors/,
      ],
      [clusterd, 'clusterd', 'After=-.mount', 'After=sysinit.target', /^note .* makes an ordering cycle/],
    ] as const) {
      expect(shown).toContain(from);
      expect(found(program, shown.replace(from, to))).toEqual([expect.stringMatching(said)]);
    }
    // What systemd 255 has for the "@".
    const spared = `${singled.replace('=@singled', '=singled')}SurviveFinalKillSignal=yes\n`;
    expect(found('singled', spared)).toEqual([expect.stringMatching(/^ok/)]);
    for (const nothing of ['', 'LoadState=not-found\nDefaultDependencies=yes\n'])
      expect(found('singled', nothing)).toEqual([]);
    expect(found('another', singled)).toEqual([]);
  });

  it('asks systemd of the unit that the daemon runs in', async () => {
    const procRoot = scratch();
    fs.mkdirSync(`${procRoot}/${process.pid}`);
    const daemon = await TestDaemon.start();
    const asked: string[] = [];
    const doctor = async (service: string) => {
      fs.writeFileSync(`${procRoot}/${process.pid}/status`, 'CapEff:\t000001ffffffffff\n');
      fs.writeFileSync(`${procRoot}/${process.pid}/cgroup`, `0::/dmlog.slice/${service}\n`);
      const unitProperties = async (unit: string) => {
        asked.push(unit);
        return SHOWN('singled', 'Before=', 'After=');
      };
      return (await daemon.ctl(['doctor'], { procRoot, unitProperties })).out;
    };
    expect(await doctor('cron.service')).not.toContain('may be mounted');
    expect(asked).toEqual([]);
    expect(await doctor('singled.service')).toMatch(
      /^problem +singled\.service: file systems .* may be mounted before .*\n +→ systemctl edit singled\.service: Before=local-fs-pre\.target /m,
    );
    expect(asked).toEqual(['singled.service']);
  });

  it('finds what is wrong, and says what to do', async () => {
    const root = scratch();
    const put = (file: string, text: string): void => {
      fs.mkdirSync(path.dirname(`${root}/${file}`), { recursive: true });
      fs.writeFileSync(`${root}/${file}`, text);
    };
    put('swaps', 'Filename Type Size Used Priority\n/dev/sda2 partition 1 0 -2\n');
    put('module/dm_mirror/x', '');
    const roots = { procRoot: root, sysfsRoot: root };
    const { code, out } = await run(['--control-socket', '/nonexistent/s', 'doctor'], roots);
    expect(code).toBe(1);
    expect(out).toMatch(/problem +no log daemon is running/);
    expect(out).toMatch(/problem +kernel modules missing: dm-log-userspace\n.*modprobe/);
    expect(out).toMatch(/note +swap is on \(\/dev\/sda2\)/);
  });

  it('says which legs of mirrors have volatile caches, and nothing of other devices', async () => {
    const sysfsRoot = scratch();
    const put = (file: string, text: string): void => {
      fs.mkdirSync(path.dirname(`${sysfsRoot}/${file}`), { recursive: true });
      fs.writeFileSync(`${sysfsRoot}/${file}`, text);
    };
    const daemon = await TestDaemon.start();
    await daemon.resume('u-1', '16384 core 1024 nosync');
    // A volume over two disks, and a mirror on a disk and a partition.
    put('block/dm-1/slaves/sdc/x', '');
    put('block/dm-1/slaves/sdd/x', '');
    put('devices/sda/queue/write_cache', 'write through\n');
    put('devices/sdb/sdb1/partition', '1\n');
    fs.mkdirSync(`${sysfsRoot}/dev/block`, { recursive: true });
    fs.symlinkSync('../../devices/sda', `${sysfsRoot}/dev/block/8:0`);
    fs.symlinkSync('../../devices/sdb/sdb1', `${sysfsRoot}/dev/block/8:17`);
    const { dmsetup } = fakeDmsetup({
      table: 'm: 0 16384 mirror userspace 3 u-1 core 1024 2 8:0 0 8:17 0\nvg-lv: 0 9 linear 8:32 0\n',
      status: 'm: 0 16384 mirror 2 8:0 8:17 16/16 1 AA 1 core\n',
      info: 'L--w m\n',
    });
    const caches = async () =>
      (await daemon.ctl(['doctor'], { dmsetup, sysfsRoot })).out.match(/^.*volatile.*$/m)?.[0];
    expect(await caches()).toBeUndefined();
    put('devices/sdb/queue/write_cache', 'write back\n');
    expect(await caches()).toMatch(/^note +legs with volatile write caches: \/dev\/sdb1 \(m\)$/);
    put('devices/sdb/queue/write_cache', 'write through\n');
    expect(await caches()).toMatch(/^ok +no leg has a volatile write cache$/);
  });

  it('has nothing against a machine that is well, and finds a log on its own mirror', async () => {
    const root = scratch();
    const put = (file: string, text: string): void => {
      fs.mkdirSync(path.dirname(`${root}/${file}`), { recursive: true });
      fs.writeFileSync(`${root}/${file}`, text);
    };
    put('swaps', 'Filename Type Size Used Priority\n');
    put('module/dm_mirror/x', '');
    put('module/dm_log_userspace/x', '');
    for (const pid of [1, process.pid]) {
      fs.mkdirSync(`${root}/${pid}/ns`, { recursive: true });
      fs.symlinkSync('net:[1]', `${root}/${pid}/ns/net`);
    }
    const daemon = await TestDaemon.start();
    const { dmsetup } = fakeDmsetup({ table: 'No devices found\n', info: 'No devices found\n' });
    const roots = { procRoot: root, sysfsRoot: root, dmsetup };
    expect(await daemon.ctl(['doctor'], roots)).toMatchObject({ code: 0 });
    const file = path.join(scratch(), 'log');
    fs.writeFileSync(file, Buffer.alloc(8192));
    await daemon.resume('u-1', `16384 disk ${file} 1024 nosync`);
    put('block/dm-7/dev', `${file}\n`);
    put('block/dm-7/slaves/dm-1/x', '');
    put('block/dm-1/dm/name', 'mirror-u-1\n');
    const { code, out } = await daemon.ctl(['doctor', '--json'], roots);
    expect(code).toBe(1);
    expect(
      JSON.parse(out).findings.filter(({ level }: { level: string }) => level === 'problem'),
    ).toMatchObject([{ what: expect.stringContaining('is stored on that same mirror') }]);
  });
});
