import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { disk, legsEqual, type Machine, mirrorTable } from '../src/index.js';
import { dirtyRegions, readImageState } from '../src/region-map.js';
import { ensureClusterTools } from '../src/tools.js';
import { useLab } from './support.js';
import { corosyncUnit, DAEMONS, SystemdMachine, sumOnLeg, UNITS } from './systemd-machine.js';

/**
 * Copies of units and drop-ins whose programs are those of this machine: `verify` looks whether they can be
 * executed.
 */
async function installed(): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), 'dmlog-units-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  cpSync(UNITS, directory, { recursive: true });
  const { root } = await ensureClusterTools();
  const corosync = await corosyncUnit();
  writeFileSync(join(directory, 'corosync.service'), corosync);
  for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
    if (!/\.(service|conf)$/.test(name)) continue;
    const text = readFileSync(join(directory, name), 'utf8');
    writeFileSync(
      join(directory, name),
      text
        .replaceAll('/usr/bin/node', process.execPath)
        .replaceAll('/usr/sbin/corosync', join(root, 'usr/sbin/corosync')),
    );
  }
  return directory;
}

/** `Key=value` lines, later ones of a key after earlier ones. */
function settings(name: string): Map<string, string[]> {
  const found = new Map<string, string[]>();
  for (const line of readFileSync(join(UNITS, name), 'utf8').split('\n')) {
    const [, key, value] = /^([A-Za-z]+)=(.*)$/.exec(line) ?? [];
    if (key !== undefined) found.set(key, [...(found.get(key) ?? []), value as string]);
  }
  return found;
}

describe('the units', () => {
  it('say nothing that systemd does not understand, nor do the drop-ins', async () => {
    const directory = await installed();
    const files = readdirSync(directory)
      .filter((name) => /\.(service|slice)$/.test(name))
      .map((name) => join(directory, name));
    // The manuals come with the Debian package: deb.lab.test.ts.
    const { status, stderr, stdout } = spawnSync('systemd-analyze', ['verify', '--man=no', ...files], {
      encoding: 'utf8',
      timeout: 240_000,
    });
    expect({ status, told: `${stdout}${stderr}`.trim() }).toEqual({ status: 0, told: '' });
  });

  it('are no more exposed than they must be', async () => {
    const directory = await installed();
    for (const daemon of DAEMONS) {
      // A threshold in tenths: CAP_SYS_ADMIN and the host's devices are what is left.
      const args = ['security', '--offline=yes', '--threshold=40', join(directory, `${daemon}.service`)];
      const { status, stdout } = spawnSync('systemd-analyze', args, { encoding: 'utf8', timeout: 240_000 });
      expect(status, stdout).toBe(0);
    }
  });

  it.each(DAEMONS)(
    '%s: is spared by the final kill, keeps its state, and makes no mount namespace',
    (daemon) => {
      const unit = settings(`${daemon}.service`);
      expect(unit.get('ExecStart')?.[0]).toMatch(/^@\S+ @/);
      expect(unit.get('DefaultDependencies')).toEqual(['no']);
      expect(unit.get('RuntimeDirectoryPreserve')).toEqual(['yes']);
      expect(
        [...unit.keys()].filter((key) =>
          /^(Private|Protect|ReadOnly|ReadWrite|Inaccessible|TemporaryFile|Bind|Root)/.test(key),
        ),
      ).toEqual([]);
    },
  );

  it('differ only in what tells the two daemons apart', () => {
    const [first, second] = DAEMONS.map((daemon) => settings(`${daemon}.service`));
    const differ = [...(first?.keys() ?? [])].filter(
      (key) => JSON.stringify(first?.get(key)) !== JSON.stringify(second?.get(key)),
    );
    expect(differ.sort()).toEqual(
      ['Before', 'Description', 'Documentation', 'ExecStart', 'WantedBy', 'Wants'].sort(),
    );
  });

  it('keep corosync where it is, whatever is stopped', async () => {
    // What stops network-online.target stops corosync, as long as its unit says so.
    expect(await corosyncUnit()).toMatch(/^Requires=network-online\.target$/m);
    const dropIn = (unit: string) => settings(`${unit}.d/dmlog.conf`);
    for (const unit of ['corosync.service', 'network-online.target']) {
      expect(dropIn(unit).get('DefaultDependencies')).toEqual(['no']);
      expect(dropIn(unit).get('IgnoreOnIsolate')).toEqual(['yes']);
    }
    const [ours] =
      dropIn('corosync.service')
        .get('ExecStart')
        ?.filter((line) => line !== '') ?? [];
    const theirs = /^ExecStart=(.*)$/m.exec(await corosyncUnit())?.[1];
    // Debian's own line, but for the names.
    expect(ours).toBe(`@${theirs}`.replace(' ', ' @corosync '));
  });

  it.each([
    ['inactive', 'inactive', 0],
    ['failed', 'inactive', 0],
    ['active', 'inactive', 1],
    ['inactive', 'activating', 1],
    ['reloading', 'failed', 1],
  ])(
    'let the reference daemon start only where ours are not (singled %s, clusterd %s)',
    (one, other, status) => {
      const directory = mkdtempSync(join(tmpdir(), 'dmlog-path-'));
      onTestFinished(() => rmSync(directory, { recursive: true }));
      writeFileSync(join(directory, 'systemctl'), `#!/bin/sh\necho ${one}\necho ${other}\n`, { mode: 0o755 });
      const [line = ''] = settings('cmirrord.service.d/dmlog.conf').get('ExecCondition') ?? [];
      const [, command] = /^\/bin\/sh -c '(.*)'$/.exec(line) ?? [];
      const env = { PATH: `${directory}:${process.env['PATH']}` };
      expect(spawnSync('/bin/sh', ['-c', command as string], { env }).status).toBe(status);
    },
  );

  it('are of a systemd that is here', () => {
    const [, version] =
      /^systemd (\d+)/.exec(execFileSync('systemctl', ['--version'], { encoding: 'utf8' })) ?? [];
    expect(Number(version)).toBeGreaterThanOrEqual(252);
  });
});

const lab = useLab();
const REGION_SECTORS = 128;
const REGIONS = 128;
/** PF_MEMALLOC_NOIO, include/linux/sched.h: what PR_SET_IO_FLUSHER sets, in field 9 of /proc/<pid>/stat. */
const PF_MEMALLOC_NOIO = 0x00080000;

/** Of the status page and the metrics. */
const PAGE = '127.0.0.1:9644';

function tableOf(machine: Machine): string {
  return mirrorTable({
    lengthSectors: REGIONS * REGION_SECTORS,
    log: {
      kind: 'userspace',
      uuid: 'LVM-systemd',
      type: 'disk',
      args: [machine.device('log'), REGION_SECTORS],
    },
    legs: [machine.device('leg0'), machine.device('leg1')],
    features: ['handle_errors'],
  });
}

describe('under a real systemd', () => {
  it('is ready when it answers, is reloaded, killed and restarted on one socket, is what the unit says, and answers until the machine powers off', async () => {
    const disks = { leg0: disk('8M'), leg1: disk('8M'), log: disk('64K') };
    const machine = await lab().boot({ disks, memoryMiB: 384 });
    const systemd = await SystemdMachine.start(machine, {
      wants: ['singled.service'],
      more: {
        // With default dependencies it would start all of a boot, which empties the machine's /tmp: the
        // project may be there.
        'cmirrord.service': '[Unit]\nDefaultDependencies=no\n[Service]\nExecStart=/bin/sleep 1000\n',
        'cmirrord.service.d/dmlog.conf': readFileSync(join(UNITS, 'cmirrord.service.d/dmlog.conf'), 'utf8'),
      },
      // A hang need not last so long here.
      service: 'WatchdogSec=6s\n',
      args: `--http ${PAGE}`,
    });
    const systemctl = systemd.systemctl.bind(systemd);
    const shown = (name: string, daemon = 'singled') => systemd.shown(name, daemon);
    const isActive = (daemon = 'singled') => systemd.isActive(daemon);
    const said = (text: string, daemon = 'singled') => systemd.said(text, daemon);
    const doctorIsContent = systemd.doctorIsContent.bind(systemd);

    await isActive();
    await doctorIsContent('singled');
    await machine.dmCreate('m', tableOf(machine));
    await machine.waitInSync('m');
    expect(await shown('NFileDescriptorStore')).toBe('1');

    // All threads are flushers, V8's too; nothing is there that the kernel does not ask for.
    const { stdout: procs } = await machine.run(
      'cat /sys/fs/cgroup/dmlog.slice/singled.service/cgroup.procs',
    );
    const pids = procs.trim().split('\n');
    const pid = await shown('MainPID');
    // The shells run dmsetup when a leg dies.
    const { stdout: names } = await machine.run(`cat ${pids.map((one) => `/proc/${one}/comm`).join(' ')}`);
    expect(names.trim().split('\n').sort()).toEqual(['sh', 'sh', 'singled']);
    const flags = (await machine.run(`cat ${pids.map((one) => `/proc/${one}/task/*/stat`).join(' ')}`)).stdout
      .trim()
      .split('\n');
    expect(flags.length).toBeGreaterThan(5);
    const notFlushing = flags.filter(
      (line) => (Number(line.slice(line.lastIndexOf(')') + 2).split(' ')[6]) & PF_MEMALLOC_NOIO) === 0,
    );
    expect(notFlushing).toEqual([]);
    expect(machine.console()).not.toContain('it cannot have real-time priority');
    const { stdout: status } = await machine.run(`cat /proc/${pid}/status /proc/${pid}/oom_score_adj`);
    // CAP_NET_ADMIN 12, CAP_IPC_LOCK 14, CAP_SYS_ADMIN 21, CAP_SYS_RESOURCE 24.
    expect(status).toMatch(/^CapEff:\s*0000000001205000$/m);
    expect(status).toMatch(/^NoNewPrivs:\s*1$/m);
    expect(status).toMatch(/^-1000$/m);
    const cgroup = '/sys/fs/cgroup/dmlog.slice/singled.service';
    const { stdout: limits } = await machine.run(`cat ${cgroup}/memory.min ${cgroup}/../memory.min`);
    expect(limits.trim().split('\n')).toEqual([String(128 << 20), String(128 << 20)]);

    const write = () =>
      machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=64k count=4 oflag=direct status=none', {
        timeoutMs: 300_000,
      });
    // What the documentation promises, under all that the unit forbids.
    const [host, port] = PAGE.split(':');
    const ask = `exec 3<>/dev/tcp/${host}/${port}; printf 'GET /metrics HTTP/1.0\\r\\nHost: localhost\\r\\n\\r\\n' >&3; cat <&3`;
    expect((await machine.run(`bash -c "${ask}"`)).stdout).toContain('dmlog_');
    // The reference daemon is not started beside this one.
    await systemctl('start cmirrord');
    expect(await shown('ActiveState', 'cmirrord')).toBe('inactive');

    let main = await shown('MainPID');
    const anotherProcess = async () => {
      main = await systemd.anotherProcess('singled', main);
      await write();
    };
    await systemctl('kill --kill-whom=main --signal=KILL singled');
    await anotherProcess();
    expect(await shown('NRestarts')).toBe('1');
    // It hangs, and is ended by the watchdog.
    await systemctl('kill --kill-whom=main --signal=STOP singled');
    await anotherProcess();
    expect(await shown('NRestarts')).toBe('2');
    await systemctl('reload singled');
    await anotherProcess();
    expect(said('the new daemon has taken over: it answers what waits in the socket').length).toBe(1);
    // A process that is no child of systemd's, when it was told of it, is waited for as well.
    await systemctl('restart singled');
    await anotherProcess();
    expect(said('stopped: writes to these mirrors now wait').length).toBe(1);
    expect(machine.console()).toMatch(/singled\.service: Deactivated successfully/);
    const answering = said('answering the kernel');
    expect(answering.length).toBe(5);
    expect(new Set(answering.map(({ port }) => port)).size).toBe(1);
    expect(said('log found again as it was').length).toBe(4);
    expect(await machine.dmStatus('m')).toMatchObject({ inSyncCount: REGIONS });
    expect(await machine.dmesg()).not.toContain('Userspace log server not found');

    // The other daemon is refused while this one serves, and takes over by itself when it ends.
    const refused = await systemctl('start clusterd', false);
    expect(refused.code).not.toBe(0);
    expect(said('cannot go on: singled (process', 'clusterd').length).toBe(1);
    await isActive();
    await systemctl('stop singled');
    await isActive('clusterd');
    expect(await shown('Result')).toBe('success');
    await doctorIsContent('clusterd');
    await write();
    await systemctl('restart clusterd');
    await isActive('clusterd');
    await write();
    expect(said('log found again as it was', 'clusterd').length).toBe(2);
    await systemctl('stop clusterd');
    await systemctl('start singled');
    await isActive();
    await write();
    expect(await machine.dmStatus('m')).toMatchObject({ inSyncCount: REGIONS });

    // Dirty pages of a file system that is mounted to the last, and a process that makes more of them until
    // it is killed.
    await machine.run(
      'mkfs.ext4 -q -b 4096 /dev/mapper/m && mkdir -p /late && mount -t ext4 /dev/mapper/m /late',
    );
    const sum = await systemd.writeUntilTheEnd();
    await systemd.powerOff();
    expect(legsEqual(disks.leg0, disks.leg1)).toBe(true);
    expect(dirtyRegions(readImageState(disks.log))).toEqual([]);

    const next = await lab().boot({ disks });
    expect(await sumOnLeg(next, next.device('leg0'))).toBe(sum);
    await next.halt();
  }, 1_200_000);
});
