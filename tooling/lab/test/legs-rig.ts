import type { DaemonStatus } from '@dmlog/control';
import { expect } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { PACKAGE_DIRECTORY } from '../src/constants.js';
import { guestProgram } from '../src/guest-program.js';
import {
  type Disk,
  type GuestProcess,
  type Lab,
  type Machine,
  type Needs,
  parseMirrorStatus,
} from '../src/index.js';
import { programPath } from '../src/programs.js';
import { type Daemon, startSingled } from '../src/singled.js';
import { BLOCK_BYTES, interleaved, type Share, Writer } from './block-writer.js';

export const DMLOGCTL = `node ${programPath('dmlogctl')}`;
export const SLOW = { timeout: 120_000, interval: 700 };

/**
 * Writes random bytes to the first region, behind its first block. There they would pass for an ext superblock
 * once in 65,536 writes, and dmlog does not take back a leg that holds another file system.
 */
export const writeBlock = (device = '/dev/mapper/m'): string =>
  `dd if=/dev/urandom of=${device} bs=4k seek=3 count=1 oflag=direct`;

export type Leg = 'a' | 'b' | 'c';
/** `system` holds /etc/dmlog and /var/lib/dmlog, so that they outlive a boot. */
export type Disks = Record<Leg | 'log', Disk> &
  Partial<Record<'d' | 'log2' | 'log3' | 'system' | 'copy', Disk>>;
export type DiskName = keyof Disks;

const mountSystem = (device: string): string => `set -e
mkdir -p /system /etc/dmlog /var/lib/dmlog
mount -t ext4 ${device} /system || { mkfs.ext4 -q ${device}; mount ${device} /system; mkdir /system/mirrors.d; }
mount --bind /system /etc/dmlog; mount --bind /system /var/lib/dmlog`;

/**
 * A machine whose legs are devices with a uuid, as volumes are: they can be made to fail, and are known again
 * after a boot.
 */
export class Rig {
  readonly machine: Machine;
  singled: Daemon;
  readonly sectors: number;
  readonly #disks: Disks;
  readonly #startDaemon: () => Promise<Daemon>;

  private constructor(machine: Machine, singled: Daemon, disks: Disks, startDaemon: () => Promise<Daemon>) {
    this.#startDaemon = startDaemon;
    this.machine = machine;
    this.singled = singled;
    this.sectors = disks.a.sectors;
    this.#disks = disks;
  }

  static async boot(
    lab: Lab,
    disks: Disks,
    plugged: readonly DiskName[],
    needs: Needs & { readonly modules?: readonly string[] } = {},
    args: readonly string[] = [],
  ): Promise<Rig> {
    const machine = await lab.boot({ ...needs, disks });
    if (disks.system !== undefined) await machine.run(mountSystem(machine.device('system')));
    const start = () => startSingled(machine, { args: ['--log-level', 'info', ...args] });
    const rig = new Rig(machine, await start(), disks, start);
    await rig.plug(...plugged);
    return rig;
  }

  /** A node of a cluster. Its daemon is clusterd, with this configuration. */
  static async ofNode(
    machine: Machine,
    disks: Disks,
    plugged: readonly DiskName[],
    config: string,
  ): Promise<Rig> {
    await machine.run('mkdir -p /etc/dmlog/mirrors.d && cat >/etc/dmlog/clusterd.toml', { input: config });
    const start = () => startClusterd(machine, { args: ['--log-level', 'info'] });
    const rig = new Rig(machine, await start(), disks, start);
    await rig.plug(...plugged);
    return rig;
  }

  /** Kills the daemon, and starts the next one. */
  async restartDaemon({ losesState }: { readonly losesState: boolean }): Promise<void> {
    await this.singled.stop('SIGKILL');
    if (losesState) await this.machine.run('rm -r /run/dmlog/state');
    this.singled = await this.#startDaemon();
  }

  /** Makes /dev/mapper/<name> of each disk. */
  async plug(...names: DiskName[]): Promise<void> {
    for (const name of names)
      await this.machine.run(`dmsetup create ${name} --uuid LEG-${name} --table "${this.#good(name)}"`);
  }

  #good(name: DiskName): string {
    return `0 ${this.#disks[name]?.sectors} linear ${this.machine.device(name)} 0`;
  }

  ctl(command: string, check = true) {
    return this.machine.run(`${DMLOGCTL} ${command}`, { check, timeoutMs: 300_000 });
  }

  /** Calls the resource agent for `m`. Returns its code and its reason. */
  async agent(action: string): Promise<string> {
    const { code, stderr } = await this.machine.run(
      `mkdir -p /run/bin; printf '#!/bin/sh\\nexec ${DMLOGCTL} "$@"\\n' >/run/bin/dmlogctl; chmod +x /run/bin/dmlogctl
      PATH=/run/bin:$PATH OCF_RESKEY_name=m OCF_RESKEY_grace=0 ${PACKAGE_DIRECTORY}/../../packaging/ocf/mirror ${action}`,
      { check: false, timeoutMs: SLOW.timeout },
    );
    return `${code} ${stderr.replace('ocf-exit-reason:', '').trim()}`;
  }

  async declare(text: string): Promise<void> {
    await this.machine.run('cat >/etc/dmlog/mirrors.d/m.toml && sync', { input: text });
  }

  /**
   * Writes all over the first `bytes` of the mirror until it is ended, with numbers above those of all writers
   * before. Returns when the writer is at work.
   */
  write(writers: Writer[], bytes = this.#disks.a.sizeBytes): Promise<Writer> {
    return this.writeShare(writers, interleaved(bytes / BLOCK_BYTES, 1, 1), 1);
  }

  /** The same for one node's share of the blocks. */
  async writeShare(writers: Writer[], share: Share, nodeId: number): Promise<Writer> {
    const first = 1 + Math.max(0, ...writers.map(({ reached }) => reached));
    const init = { mirror: 'm', device: '/dev/mapper/m', nodeId, first, share, writes: 0 };
    const writer = await Writer.start(this.machine, await guestProgram('block-writer'), init);
    writers.push(writer);
    await writer.more(20);
    return writer;
  }

  /** Calls fsync on the mirror again and again. The process ends if one fails. */
  startFsyncs(): Promise<GuestProcess> {
    return this.machine.start("sh -c 'while sync /dev/mapper/m; do sleep 0.1; done'");
  }

  /** Reads all of the mirror into the disk `copy`. */
  async readBack(): Promise<Disk> {
    const copy = this.machine.device('copy');
    await this.machine.run(`dd if=/dev/mapper/m of=${copy} bs=1M iflag=direct oflag=direct`);
    return this.#disks.copy as Disk;
  }

  table(...legs: string[]): string {
    const places = legs.map((leg) => `/dev/mapper/${leg} 0`).join(' ');
    return `0 ${this.sectors} mirror userspace 4 LVM-m disk ${this.machine.device('log')} 1024 ${legs.length} ${places} 1 handle_errors`;
  }

  async #exchange(leg: DiskName, table: string): Promise<void> {
    await this.machine.run(
      `dmsetup load ${leg} --table "${table}" && dmsetup suspend --noflush --nolockfs ${leg} && dmsetup resume ${leg}`,
    );
  }

  kill = (leg: DiskName) => this.#exchange(leg, `0 ${this.#disks[leg]?.sectors} error`);
  /** The last page of the leg fails reads and writes. No probe meets it. */
  killEnd = (leg: DiskName) => {
    const end = (this.#disks[leg]?.sectors ?? 0) - 8;
    return this.machine.run(`dmsetup load ${leg} && dmsetup resume ${leg}`, {
      input: `0 ${end} linear ${this.machine.device(leg)} 0\n${end} 8 error`,
    });
  };
  /** Unlike {@link kill}, this fails flushes too. Needs the module dm-flakey. */
  failWrites = (leg: DiskName) =>
    this.#exchange(leg, `${this.#good(leg).replace('linear', 'flakey')} 0 3600 1 error_writes`);
  /** Unlike {@link kill}, this keeps the disk below from a search for labels. Needs dm-flakey. */
  fail = (leg: DiskName) => this.#exchange(leg, `${this.#good(leg).replace('linear', 'flakey')} 0 3600`);
  /** The leg fails all I/O after some seconds, while no command holds it or takes the processor. Needs dm-flakey. */
  killLater = (leg: DiskName) => this.#exchange(leg, `${this.#good(leg).replace('linear', 'flakey')} 3 3600`);
  /** The leg acknowledges writes and keeps none, as a cache that will be lost. Needs dm-flakey. */
  dropWrites = (leg: DiskName) =>
    this.#exchange(leg, `${this.#good(leg).replace('linear', 'flakey')} 0 3600 1 drop_writes`);
  /** Each I/O of the leg takes so long. Needs dm-delay. */
  delay = (leg: DiskName, ms: number) =>
    this.#exchange(leg, `${this.#good(leg).replace('linear', 'delay')} ${ms}`);
  /** These sectors cannot be read until they are written. Needs dm-dust. */
  async spoil(leg: DiskName, ...sectors: number[]): Promise<void> {
    await this.#exchange(leg, `${this.#good(leg).replace('linear', 'dust')} 512`);
    const messages = [...sectors.map((sector) => `addbadblock ${sector}`), 'enable'];
    await this.machine.run(messages.map((text) => `dmsetup message ${leg} 0 ${text}`).join(' && '));
  }
  /** Whether all of the leg can be read. */
  async canRead(leg: DiskName): Promise<boolean> {
    const read = `dd if=/dev/mapper/${leg} of=/dev/null bs=1M iflag=direct`;
    return (await this.machine.run(read, { check: false })).code === 0;
  }
  /** Another disk gets the leg's identity, as in a USB enclosure. */
  swap = (leg: DiskName, other: DiskName) => this.#exchange(leg, this.#good(other));
  heal = (leg: DiskName) => this.#exchange(leg, this.#good(leg));

  /** The mirror's legs by name, in the table's order, and whether all is in sync; `-`: there is no mirror. */
  async look(): Promise<string> {
    const { stdout } = await this.machine.run(
      `dmsetup info -c --noheadings --separator " " -o major,minor,name
      dmsetup status --noflush m-dmlog-writes 2>/dev/null || dmsetup status --noflush m`,
      { check: false },
    );
    const lines = stdout.trim().split('\n');
    const names = new Map(
      lines.map((line) => {
        const [major, minor, name] = line.split(' ');
        return [`${major}:${minor}`, name];
      }),
    );
    const status = lines.at(-1) ?? '';
    if (!status.includes(' mirror ')) return '-';
    const { devices, legHealth, inSyncCount, regionCount } = parseMirrorStatus(status);
    const isWhole = inSyncCount === regionCount && /^A+$/.test(legHealth);
    return `${devices.map((device) => names.get(device)).join(' ')}${isWhole ? ' in sync' : ''}`;
  }

  /** Waits until the mirror stands so. */
  async becomes(legs: string | RegExp): Promise<void> {
    // As a part of the text, `-` would be found in `m-missing`.
    await expect.poll(() => this.look(), SLOW).toMatch(legs === '-' ? /^-$/ : legs);
  }

  /**
   * Waits until the daemon has created the mirror anew with these legs. A table has a status while its RESUME
   * still waits, and `dmsetup create` makes the device's file only afterwards.
   */
  async isRecreatedWith(legs: string): Promise<void> {
    await this.becomes(legs);
    await expect.poll(async () => (await this.machine.run('ls /dev/mapper')).stdout, SLOW).toMatch(/^m$/m);
  }

  /** Waits until the mirror has one table, with its log in memory (`core`) or on a device. */
  async logBecomes(type: 'core' | 'disk'): Promise<void> {
    const logs = async () => (await this.singled.status()).logs.map((log) => `${log.type} ${log.state}`);
    await expect.poll(logs, SLOW).toEqual([`${type} live`]);
  }

  /** Waits until the mirror has one table, with these log devices: `log:missing log2:current`. */
  async logsBecome(states: string): Promise<void> {
    const look = async () =>
      ((await this.singled.status()) as DaemonStatus).logs.map(({ logCopies = [] }) =>
        logCopies.map(({ name, state }) => `${name}:${state}`).join(' '),
      );
    await expect.poll(look, SLOW).toEqual([states]);
  }

  /** Whether the log device knows of no leg that lacks data. */
  async isWhole(): Promise<boolean> {
    const [log] = (await this.singled.status()).logs;
    return log?.legs?.every(({ state }) => state === 'complete') === true;
  }

  errors(): string[] {
    return this.singled.lines().flatMap(({ level, msg }) => (level === 'error' ? [String(msg)] : []));
  }
}
