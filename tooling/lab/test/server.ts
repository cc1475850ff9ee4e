import { existsSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { expect } from 'vitest';
import { shellQuote } from '../src/channel.js';
import { GUEST_DIRECTORY, PACKAGE_DIRECTORY } from '../src/constants.js';
import { type Disk, disk, type Lab, type Machine } from '../src/index.js';
import type { RunOptions, RunResult } from '../src/machine.js';
import { programPath } from '../src/programs.js';
import { runDirectory } from '../src/run-directory.js';
import { ensureStoragePackages } from '../src/system-packages.js';
import { SHUTDOWN_MS_MAX, SystemdMachine } from './systemd-machine.js';

const TARGET = '/sys/kernel/config/target';
const PORT = `${TARGET}/loopback/naa.5001405000000001/tpgt_1`;
/** What of the root file system outlives a boot. */
const KEPT = 'etc/dmlog etc/fstab etc/crypttab etc/lvm etc/mdadm etc/udev etc/systemd/system var/lib/dmlog';
/** Longer than systemd waits for a device in this machine. */
const BOOT_MS_MAX = 500_000;
/** For `expect.poll`, on a busy host. */
export const SERVER_WAIT = { timeout: 240_000, interval: 1000 };

/** A script that writes a declaration. `more`: further lines of it. */
export function declare(name: string, legs: readonly string[], ...more: string[]): string {
  const lines = [`legs = ${JSON.stringify(legs)}`, ...more].map(shellQuote).join(' ');
  return `mkdir -p /etc/dmlog/mirrors.d; printf '%s\\n' ${lines} >/etc/dmlog/mirrors.d/${name}.toml`;
}

export interface ServerBoot<Name extends string> {
  /** Disks that are not plugged in at this boot. */
  readonly without?: readonly Name[];
  /** A script that runs when the disks are there, before systemd and udev. */
  readonly before?: string;
}

/**
 * A Debian server with dmlog installed: systemd boots it with udev, LVM, md, btrfs and cryptsetup. Its SCSI
 * disks have WWIDs and can be pulled. Disks and configuration outlive a boot.
 */
export class Server<Name extends string> {
  readonly disks: Readonly<Record<Name, Disk>>;
  readonly #lab: Lab;
  readonly #names: readonly Name[];
  /** The host's file with the archive of {@link KEPT}. */
  readonly #kept: string;
  #machine: Machine | undefined;

  /** `sizes`: of each disk, by a name of the scenario's choice. */
  constructor(lab: Lab, sizes: Readonly<Record<Name, string>>) {
    this.#lab = lab;
    this.#names = Object.keys(sizes) as Name[];
    const disks = this.#names.map((name) => [name, disk(sizes[name])] as const);
    this.disks = Object.fromEntries(disks) as Record<Name, Disk>;
    this.#kept = `${disks[0]?.[1].path}.etc.tar`;
  }

  /** Another object after each boot. */
  get machine(): Machine {
    if (this.#machine === undefined) throw new Error('the server has not been booted');
    return this.#machine;
  }

  get systemd(): SystemdMachine {
    return new SystemdMachine(this.machine);
  }

  /** Returns when systemd has no job of the boot left, in emergency mode too, and udev has no event left. */
  async boot({ without = [], before = '' }: ServerBoot<Name> = {}): Promise<void> {
    const packages = await ensureStoragePackages();
    this.#machine = await this.#lab.boot({ memoryMiB: 640, processors: 1 });
    const places = [
      packages,
      `${PACKAGE_DIRECTORY}/../..`,
      runDirectory().path,
      dirname(programPath('singled')),
    ];
    const present = this.#names.filter((name) => !without.includes(name));
    await this.machine.run(`set -e
      sh ${[`${GUEST_DIRECTORY}/install-system.sh`, ...places].map(shellQuote).join(' ')}
      ${existsSync(this.#kept) ? `tar -C / -xf /run/disks/${basename(this.#kept)}` : ''}
      ${this.#names.map((name) => this.#define(name)).join('\n')}
      ${present.map((name) => this.#plug(name)).join('\n')}
      ${before}`);
    await this.machine.becomeInit(
      'env -i PATH="$PATH" /lib/systemd/systemd --system --unit=lab.target --show-status=no',
    );
    // The console is kept when a test fails.
    await this.run(
      `until systemctl is-system-running | grep -Eq 'running|degraded|maintenance'; do sleep 2; done
      udevadm settle; journalctl --priority=warning --output=short-monotonic >/dev/console`,
      { timeoutMs: BOOT_MS_MAX },
    );
  }

  /** Runs a script as an administrator would: dmsetup and LVM wait for udev. It stops at the first failure. */
  run(script: string, options: RunOptions = {}): Promise<RunResult> {
    const setting = 'unset DM_DISABLE_UDEV; export LVM_SUPPRESS_FD_WARNINGS=1; set -e';
    return this.machine.run(`${setting}\n${script}`, options);
  }

  /** The standard output of a script, trimmed. */
  async output(script: string): Promise<string> {
    return (await this.run(script)).stdout.trim();
  }

  /** Kernel names of the devices that udev hides as parts of mirrors, by its database. */
  async hidden(): Promise<string[]> {
    const listing = await this.output('lsblk --list --noheadings --output KNAME,FSTYPE');
    const names = [...listing.matchAll(/^(\S+) +dmlog_raid_member$/gm)].map(([, name = '']) => name);
    return [...new Set(names)].sort();
  }

  /** The kernel's names of devices, such as `sda`, sorted. */
  async kernelNames(...paths: string[]): Promise<string[]> {
    return (await this.output(`realpath -e --relative-to=/dev ${paths.join(' ')}`)).split('\n').sort();
  }

  /** The problems that `doctor` finds, each with its advice. */
  async problems(): Promise<string[]> {
    const { stdout } = await this.run('dmlogctl doctor --json', { check: false });
    const { findings } = JSON.parse(stdout) as { findings: Record<'level' | 'what' | 'advice', string>[] };
    return findings.flatMap(({ level, what, advice }) => (level === 'problem' ? `${what} → ${advice}` : []));
  }

  /** Waits until a script succeeds. */
  async until(script: string): Promise<void> {
    await expect.poll(() => this.run(script, { check: false }), SERVER_WAIT).toMatchObject({ code: 0 });
  }

  /** The disk's name by its WWID, which udev makes. */
  byId(name: Name): string {
    return `/dev/disk/by-id/wwn-0x6001405${this.#serial(name)}`;
  }

  /** A shell word for the kernel's name of the disk, such as /dev/sda. It needs no udev. */
  node(name: Name): string {
    return `/dev/$(ls /sys/bus/scsi/devices/*:${this.#names.indexOf(name)}/block)`;
  }

  /** Returns when the kernel has the disk; udev may still be at work. */
  async plug(name: Name): Promise<void> {
    await this.run(this.#plug(name));
  }

  /** The disk is gone at once, and its I/O fails. */
  async pull(name: Name): Promise<void> {
    await this.run(`rm ${PORT}/lun/lun_${this.#names.indexOf(name)}/disk`);
  }

  /** The configuration is kept as it is now; the disks keep what has reached them. */
  async powerCut(): Promise<void> {
    await this.#keep();
    await this.machine.powerCut();
  }

  /** An orderly shutdown. */
  async powerOff(): Promise<void> {
    await this.#keep();
    await this.run('systemctl poweroff --no-wall');
    await this.machine.poweredOff(SHUTDOWN_MS_MAX);
  }

  async #keep(): Promise<void> {
    const archive = `/run/disks/${basename(this.#kept)}`;
    await this.run(`tar -C / -cf ${archive} --ignore-failed-read ${KEPT}; sync ${archive}`);
  }

  #serial(name: Name): string {
    return (0xa0 + this.#names.indexOf(name)).toString(16).padEnd(25, '0');
  }

  /** The kernel's SCSI target serves the host's file, and writes through. */
  #define(name: Name): string {
    const { path, sizeBytes } = this.disks[name];
    const store = `${TARGET}/core/fileio_0/${name}`;
    return `mkdir -p ${store} ${PORT}/lun/lun_${this.#names.indexOf(name)}
      echo fd_dev_name=/run/disks/${basename(path)},fd_dev_size=${sizeBytes} >${store}/control
      echo 1 >${store}/enable
      echo ${this.#serial(name)} >${store}/wwn/vpd_unit_serial`;
  }

  #plug(name: Name): string {
    return `ln -s ${TARGET}/core/fileio_0/${name} ${PORT}/lun/lun_${this.#names.indexOf(name)}/disk
      until [ -b "${this.node(name)}" ]; do sleep 0.1; done 2>/dev/null`;
  }
}
