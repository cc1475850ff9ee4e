import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { readImageRecord } from '@dmlog/log';
import { expect, it } from 'vitest';
import { type Disk, disk, legsEqual, type Machine } from '../src/index.js';
import { programPath } from '../src/programs.js';
import { startSingled } from '../src/singled.js';
import { ensureUdev } from '../src/tools.js';
import { useLab } from './support.js';
import { SystemdMachine, UNITS } from './systemd-machine.js';

/** Mirrors that are declared in /etc/dmlog/mirrors.d, with whatever disks are there. */
const lab = useLab();
const DMLOGCTL = `${process.execPath} ${programPath('dmlogctl')}`;
const WAIT = { timeout: 240_000, interval: 1500 };
const DECLARATION = `legs = ["/dev/mapper/disk-a", "/dev/mapper/disk-b"]
log = "/dev/mapper/disk-log"
uuid = "declared"
waitSeconds = 1
`;

/** Disks with uuids of their own, as hardware and LVM have them. */
function plug(machine: Machine, name: string): string {
  const device = machine.device(name);
  return `dmsetup create disk-${name} --uuid DISK-${name} --table "0 $(blockdev --getsz ${device}) linear ${device} 0"`;
}

const put = (machine: Machine, path: string, input: string | Buffer) =>
  machine.run(`mkdir -p $(dirname '${path}'); cat > '${path}'`, { input });

it('begin without a missing leg, never on a stale one, take a leg back, and get another disk while mounted', async () => {
  const disks = { a: disk('8M'), b: disk('8M'), c: disk('8M'), log: disk('64K') };
  const machine = await lab().boot({ disks });
  const singled = await startSingled(machine);
  await put(machine, '/etc/dmlog/mirrors.d/m.toml', DECLARATION);
  const ctl = (command: string, check = true) => machine.run(`${DMLOGCTL} ${command}`, { check });
  const mount = (script: string) => machine.run(`mount /dev/mapper/m /mnt && ${script}`);
  await machine.run(
    `${['a', 'b', 'log'].map((name) => plug(machine, name)).join('\n')}\nmkfs.ext4 -q /dev/mapper/disk-a`,
  );
  await ctl('up m');
  await mount('echo one >/mnt/one && umount /mnt');
  await machine.waitInSync('m');
  await ctl('down m');

  // One leg is away, and what is written meanwhile is on the other one alone.
  await machine.run('dmsetup remove disk-a');
  expect((await ctl('up m')).stderr).toContain('m starts without /dev/mapper/disk-a');
  await mount('cat /mnt/one && echo two >/mnt/two && umount /mnt');
  await ctl('down m');
  await machine.run(`dmsetup remove disk-b && ${plug(machine, 'a')}`);
  expect(await ctl('up m', false)).toMatchObject({
    code: 75,
    stderr: expect.stringMatching(/disk-a lacks writes.*disk-b is missing/),
  });

  await machine.run(`${plug(machine, 'b')} && ${plug(machine, 'c')}`);
  await ctl('up --all');
  // What was not written meanwhile is not copied.
  expect(
    singled.lines().findLast(({ msg }) => msg === 'log resumed from its image')?.['inSync'],
  ).toBeGreaterThan(0);
  expect((await mount('cat /mnt/one /mnt/two')).stdout).toBe('one\ntwo\n');
  await machine.waitInSync('m');
  expect((await ctl('scrub m --rate max')).stdout).toBe('m: all legs are equal\n');

  const replaced = await ctl('leg replace m /dev/mapper/disk-a /dev/mapper/disk-c');
  expect(replaced.stdout).toMatch(
    /disk-c is now a leg, and gets a full resync\n[\s\S]*in sync\n.*disk-a is no longer a leg\n$/,
  );
  expect((await ctl('adjust m')).stdout).toBe('m is as declared\n');
  await machine.run('echo three >/mnt/three && umount /mnt');
  await ctl('down m');
  await machine.halt();
  expect(legsEqual(disks.b, disks.c)).toBe(true);
}, 900_000);

const unit = (name: string): string =>
  `${readFileSync(join(UNITS, name), 'utf8').replace('/usr/bin/node /usr/bin/dmlogctl', DMLOGCTL)}StandardError=append:/dev/console\n`;

/** Boots systemd with these disks, and with the mirror in fstab. `first` runs before systemd. */
async function bootWith(disks: Record<string, Disk>, first?: (machine: Machine) => Promise<unknown>) {
  const machine = await lab().boot({ disks, memoryMiB: 384 });
  await first?.(machine);
  await put(machine, '/etc/dmlog/mirrors.d/m.toml', DECLARATION);
  await put(machine, '/etc/dmlog/mirrors.d/managed.toml', `${DECLARATION}\natBoot = false\n`);
  await put(machine, '/etc/fstab', '/dev/mapper/m /data ext4 defaults 0 0\n');
  const generator = '/run/systemd/system-generators/dmlog-mirrors';
  await put(machine, generator, readFileSync(join(UNITS, 'system-generators/dmlog-mirrors')));
  await put(machine, '/usr/bin/dmlogctl', `#!/bin/sh\nexec ${DMLOGCTL} "$@"\n`);
  await machine.run(
    `chmod 755 ${generator} /usr/bin/dmlogctl; ln -s ${await ensureUdev()} /run/systemd-udevd`,
  );
  await put(
    machine,
    '/run/plug',
    Object.keys(disks)
      .map((name) => plug(machine, name))
      .join(' && '),
  );
  return SystemdMachine.start(machine, {
    wants: ['local-fs.target', 'disks.service'],
    // A busy host needs longer than any machine.
    service: 'TimeoutStartSec=infinity\n',
    more: {
      'singled.service.d/program.conf': `[Service]\nExecStart=\nExecStart=@${process.execPath} @singled ${programPath('singled')}\n`,
      'dmlog-mirror@.service': unit('dmlog-mirror@.service'),
      'dmlog-monitor.service': unit('dmlog-monitor.service'),
      // The usual order, without the host's services.
      'dmlog-monitor.service.d/lab.conf': '[Unit]\nDefaultDependencies=no\nAfter=local-fs.target\n',
      'emergency.target': '[Unit]\nDefaultDependencies=no\n',
      'systemd-udevd.service':
        '[Unit]\nDefaultDependencies=no\n[Service]\nType=notify\nTimeoutStartSec=infinity\nExecStart=@/run/systemd-udevd systemd-udevd\n',
      'disks.service':
        '[Unit]\nDefaultDependencies=no\nWants=systemd-udevd.service\nAfter=systemd-udevd.service\nBefore=dmlog-mirror@m.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\nTimeoutStartSec=infinity\nExecStart=/bin/sh /run/plug\n',
    },
  });
}

it('are mounted from fstab at a boot, also with a leg missing, and never from the stale leg alone', async () => {
  const [a, b, log] = [disk('8M'), disk('8M'), disk('64K')];
  const whole = await bootWith({ a, b, log }, (machine) =>
    machine.run(`mkfs.ext4 -q ${machine.device('a')}`),
  );
  await whole.isActive('local-fs.target');
  expect((await whole.machine.run('findmnt -n -o SOURCE /data')).stdout).toBe('/dev/mapper/m\n');
  await whole.machine.run('echo one >/data/one && sync -f /data');
  const staleLegs = () =>
    readImageRecord(log.read())?.devices.filter(({ staleSince }) => staleSince !== null);
  await expect.poll(staleLegs, WAIT).toEqual([]);
  await whole.isActive('dmlog-monitor.service');
  expect(whole.machine.console()).not.toMatch(/ordering cycle/i);
  expect((await whole.machine.run('ls -R /run/systemd/generator')).stdout).not.toContain('managed');
  await whole.machine.powerCut();

  const degraded = await bootWith({ log, b });
  await degraded.isActive('local-fs.target');
  expect((await degraded.machine.run('cat /data/one && echo two >/data/two && sync -f /data')).stdout).toBe(
    'one\n',
  );
  await expect.poll(() => degraded.machine.console(), WAIT).toContain('m starts without /dev/mapper/disk-a');
  await degraded.machine.powerCut();

  const before = a.read();
  const stale = await bootWith({ log, a });
  await stale.isActive('emergency.target');
  expect(await stale.shown('ActiveState', 'dmlog-mirror@m.service')).toBe('failed');
  expect(stale.machine.console()).toMatch(/disk-a lacks writes.*disk-b is missing.*dmlogctl up m --force/);
  await stale.machine.run('! dmsetup info m && ! findmnt /data');
  await stale.machine.powerCut();
  expect(a.read().equals(before)).toBe(true);
}, 900_000);
