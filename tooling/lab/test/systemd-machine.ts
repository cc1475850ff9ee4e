import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import type { Machine } from '../src/index.js';
import { programPath } from '../src/programs.js';
import { ensureClusterTools } from '../src/tools.js';

/** The units as they are shipped. */
export const UNITS = fileURLToPath(new URL('../../../packaging/systemd', import.meta.url));
export const DAEMONS = ['singled', 'clusterd'] as const;
/** Highest of systemd's own directories: nothing of the machine that the tests run on comes before it. */
const DIRECTORY = '/run/systemd/system';
/** A stop of the daemon, and whatever else takes its time at a shutdown, on a busy machine. */
export const SHUTDOWN_MS_MAX = 150_000;
/** systemd starts a daemon on a busy machine. Each look takes the guest's processor from that for a while. */
const WAIT = { timeout: 240_000, interval: 1500 };

/** Debian's own corosync.service, of a package that is installed or was unpacked. */
export async function corosyncUnit(): Promise<string> {
  const { root } = await ensureClusterTools();
  const paths = ['lib', 'usr/lib'].map((below) => join(root, below, 'systemd/system/corosync.service'));
  return readFileSync(paths.find((path) => existsSync(path)) ?? (paths[0] as string), 'utf8');
}

export interface SystemdInit {
  /** Units that are started at once. */
  readonly wants: readonly string[];
  /** Drop-ins and units besides, by their paths below {@link DIRECTORY}. */
  readonly more?: Readonly<Record<string, string>>;
  /** Lines for the [Service] of each daemon. */
  readonly service?: string;
  /** Further words of each daemon's command line. */
  readonly args?: string;
}

/**
 * A machine whose first process is a real systemd. The units are those that are shipped; only the paths of
 * programs differ.
 */
export class SystemdMachine {
  readonly machine: Machine;

  constructor(machine: Machine) {
    this.machine = machine;
  }

  /**
   * `late.mount` is /dev/mapper/m on /late: nothing stops it at a shutdown, and it is still mounted when all
   * other processes have been killed.
   */
  static async start(
    machine: Machine,
    { wants, more = {}, service = '', args = '' }: SystemdInit,
  ): Promise<SystemdMachine> {
    const put = (name: string, input: string | Buffer) =>
      machine.run(`mkdir -p $(dirname ${DIRECTORY}/${name}); cat > ${DIRECTORY}/${name}`, { input });
    for (const name of [...DAEMONS.map((daemon) => `${daemon}.service`), 'dmlog.slice']) {
      await put(name, readFileSync(join(UNITS, name)));
    }
    for (const daemon of DAEMONS) {
      await put(
        `${daemon}.service.d/lab.conf`,
        `[Service]\nExecStart=\nExecStart=@${process.execPath} @${daemon} ${programPath(daemon)} ${args}\nStandardError=append:/dev/console\nDeviceAllow=/dev/console rw\n${service}`,
      );
    }
    await put('lab.target', `[Unit]\nDefaultDependencies=no\nWants=${wants.join(' ')}\nAllowIsolate=yes\n`);
    await put('late.mount', '[Unit]\nDefaultDependencies=no\n[Mount]\nWhat=/dev/mapper/m\nWhere=/late\n');
    for (const [name, text] of Object.entries(more)) await put(name, text);
    // Where the tests themselves run in a container, it would take the machine for one, and unmount nothing
    // at its end.
    await machine.run('rm -f /.dockerenv /run/.containerenv');
    await machine.becomeInit(
      'env -i PATH="$PATH" /lib/systemd/systemd --system --unit=lab.target --log-target=console --show-status=no',
    );
    return new SystemdMachine(machine);
  }

  systemctl(words: string, check = true) {
    return this.machine.run(`systemctl ${words}`, { check, timeoutMs: 300_000 });
  }

  async shown(name: string, unit: string): Promise<string> {
    return (await this.systemctl(`show -P ${name} ${unit}`, false)).stdout.trim();
  }

  async isActive(unit: string): Promise<void> {
    await expect.poll(() => this.shown('ActiveState', unit), WAIT).toBe('active');
  }

  /**
   * Waits until the unit has another main process than `main`, and is ready. Returns the id of that process.
   */
  async anotherProcess(unit: string, main: string): Promise<string> {
    await expect.poll(() => this.shown('MainPID', unit), WAIT).not.toMatch(new RegExp(`^(0|${main})$`));
    await this.isActive(unit);
    return this.shown('MainPID', unit);
  }

  /** Log lines of a daemon, until the very end, when nothing could be asked for any more. */
  said(text: string, daemon: string): Record<string, unknown>[] {
    return this.machine
      .console()
      .split('\n')
      .filter((line) => line.includes(`"name":"${daemon}"`) && line.includes(`"msg":"${text}`))
      .map((line) => JSON.parse(line.slice(line.indexOf('{'))) as Record<string, unknown>);
  }

  /** What dmlogctl looks for in a unit is what this systemd says of it. */
  async doctorIsContent(daemon: string): Promise<void> {
    const { stdout } = await this.machine.run(`${process.execPath} ${programPath('dmlogctl')} doctor`, {
      check: false,
    });
    expect(stdout).toMatch(
      new RegExp(`^ok +${daemon}\\.service starts before .* and stays until they are unmounted$`, 'm'),
    );
  }

  /**
   * A file in a file system on /dev/mapper/m that is mounted to the last, and a process that makes dirty
   * pages there until it is killed. Returns the checksum of the file.
   */
  async writeUntilTheEnd(): Promise<string> {
    const { stdout: sum } = await this.machine.run(
      'mkdir /late/grows && dd if=/dev/urandom of=/late/file bs=64k count=24 status=none && md5sum < /late/file',
    );
    await this.machine.start(
      "sh -c 'cd /late/grows; while :; do dd if=/dev/zero of=$((n = n % 8 + 1)) bs=64k count=4 status=none; done'",
    );
    return sum;
  }

  /**
   * An orderly shutdown to its end, with {@link writeUntilTheEnd} at work; returns what the console has of
   * all the machine's life.
   */
  async powerOff(): Promise<string> {
    await this.systemctl('poweroff --no-wall');
    await this.machine.poweredOff(SHUTDOWN_MS_MAX);
    const last = this.machine.console();
    expect(last).toMatch(/Process \d+ \(.*\) has been marked to be excluded from killing/);
    expect(last).toContain('EXT4-fs (dm-0): unmounting filesystem');
    expect(last).not.toMatch(/I\/O error|EXT4-fs error|timed out|Could not (unmount|detach) .*(late|dm-0)/i);
    return last;
  }
}

/**
 * The file of {@link SystemdMachine.writeUntilTheEnd}, read from the mirror's first leg alone, in a file
 * system that fsck finds nothing in.
 */
export async function sumOnLeg(machine: Machine, leg: string): Promise<string> {
  await machine.run(`fsck.ext4 -fn ${leg} && mkdir -p /late && mount -t ext4 -o ro ${leg} /late`);
  const { stdout } = await machine.run('md5sum < /late/file; umount /late');
  return stdout;
}
