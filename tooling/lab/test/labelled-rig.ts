import type { DaemonStatus } from '@dmlog/control';
import { expect } from 'vitest';
import { guestProgram } from '../src/guest-program.js';
import type { Disk, Lab, Machine, RunResult } from '../src/index.js';
import { type Daemon, startSingled } from '../src/singled.js';
import { BLOCK_BYTES, interleaved, type Share, Writer } from './block-writer.js';
import { DMLOGCTL, SLOW } from './legs-rig.js';

/** Where the mirror begins on a small leg. */
export const DATA_AT = 4 << 20;

/**
 * Hot extents and regions that are marked ahead count as written. By default either could cover most of a small
 * mirror. With this configuration an extent is one region, and two regions are marked ahead.
 */
export const FINE_GRAINED = `hotBytesMax = ${32 << 20}\nmarkAheadBytes = ${1 << 20}\n`;

const mountSystem = (device: string): string => `set -e
mkdir -p /etc/dmlog; echo one >/etc/machine-id
mount -t ext4 ${device} /etc/dmlog || { mkfs.ext4 -q ${device}; mount ${device} /etc/dmlog; }`;

/**
 * A machine with the labelled mirror `m`. Nothing but its label tells a disk from the others. The disk `system`
 * holds /etc/dmlog.
 */
export class LabelledRig {
  readonly machine: Machine;
  daemon: Daemon;
  readonly #disks: Readonly<Record<string, Disk>>;

  constructor(machine: Machine, daemon: Daemon, disks: Readonly<Record<string, Disk>>) {
    this.machine = machine;
    this.daemon = daemon;
    this.#disks = disks;
  }

  /** The disks get their names in the order of their keys. */
  static async boot(lab: Lab, disks: Readonly<Record<string, Disk>>, config = ''): Promise<LabelledRig> {
    const machine = await lab.boot({ disks, modules: ['dm-delay', 'dm-flakey'] });
    if ('system' in disks) await machine.run(mountSystem(machine.device('system')));
    if (config !== '')
      await machine.run('mkdir -p /etc/dmlog; cat >/etc/dmlog/singled.toml', { input: config });
    return new LabelledRig(machine, await startSingled(machine, { args: ['--log-level', 'info'] }), disks);
  }

  async restartDaemon(): Promise<void> {
    await this.daemon.stop('SIGKILL');
    this.daemon = await startSingled(this.machine, { args: ['--log-level', 'info'] });
  }

  ctl(command: string, check = true) {
    return this.machine.run(`${DMLOGCTL} ${command}`, { check, timeoutMs: 300_000 });
  }

  /** Puts /dev/mapper/<name> on each disk, so that it can be made to fail. */
  async wrap(...names: string[]): Promise<void> {
    await this.machine.run(
      names.map((name) => `dmsetup create ${name} --table "${this.#line(name, 'linear')}"`).join(' && '),
    );
  }

  #line(name: string, target: string): string {
    return `0 ${this.#disks[name]?.sectors} ${target} ${this.machine.device(name)} 0`;
  }

  async #exchange(name: string, table: string): Promise<void> {
    await this.machine.run(`dmsetup load ${name} && dmsetup resume --noflush --nolockfs ${name}`, {
      input: `${table}\n`,
    });
  }

  /** It fails reads, writes and flushes. */
  kill = (name: string) => this.#exchange(name, `${this.#line(name, 'flakey')} 0 3600`);
  failWrites = (name: string) => this.#exchange(name, `${this.#line(name, 'flakey')} 0 3600 1 error_writes`);
  heal = (name: string) => this.#exchange(name, this.#line(name, 'linear'));
  delay = (name: string, ms: number) => this.#exchange(name, `${this.#line(name, 'delay')} ${ms}`);

  /** The leg fails reads and writes of its label and log, or of its data. Flushes succeed. */
  killPart(name: string, part: 'log' | 'data'): Promise<void> {
    const [at, sectors] = [DATA_AT / 512, this.#disks[name]?.sectors ?? 0];
    const linear = (from: number): string => `linear ${this.machine.device(name)} ${from}`;
    const [log, data] = part === 'log' ? ['error', linear(at)] : [linear(0), 'error'];
    return this.#exchange(name, `0 ${at} ${log}\n${at} ${sectors - at} ${data}`);
  }

  /** Waits until the live log has legs in these states, in alphabetical order. */
  async becomes(...states: string[]): Promise<void> {
    const look = async () =>
      (await this.daemon.status()).logs.map((log) => [
        log.state,
        ...(log.legs ?? []).map(({ state }) => state).sort(),
      ]);
    await expect.poll(look, { ...SLOW, interval: 200 }).toEqual([['live', ...states]]);
  }

  async hotBytes(): Promise<number | undefined> {
    return ((await this.daemon.status()) as DaemonStatus).logs[0]?.hot?.bytes;
  }

  /** Writes the first region until its extent is hot. */
  async heatFirstExtent(): Promise<void> {
    const writer = await this.write([], 1 << 19);
    await expect.poll(() => this.hotBytes(), SLOW).toBeGreaterThan(0);
    await writer.end();
  }

  /** Writes the first `bytes` of the mirror until it is ended. Returns when the writer is at work. */
  write(writers: Writer[], bytes: number): Promise<Writer> {
    return this.writeShare(writers, interleaved(bytes / BLOCK_BYTES, 1, 1), 1);
  }

  async writeShare(writers: Writer[], share: Share, nodeId: number): Promise<Writer> {
    const first = 1 + Math.max(0, ...writers.map(({ reached }) => reached));
    const init = { mirror: 'm', device: '/dev/mapper/m', nodeId, first, share, writes: 0 };
    const writer = await Writer.start(this.machine, await guestProgram('block-writer'), init);
    writers.push(writer);
    await writer.more(20);
    return writer;
  }

  /** Reads the mirror into the disk `copy`, as far as that reaches. */
  async readBack(): Promise<Disk> {
    const copy = this.#disks['copy'] as Disk;
    const blocks = `bs=1M count=${copy.sizeBytes >> 20} iflag=direct oflag=direct`;
    await this.machine.run(`dd if=/dev/mapper/m of=${this.machine.device('copy')} ${blocks}`);
    return copy;
  }

  errors(): string[] {
    return this.daemon.lines().flatMap(({ level, msg }) => (level === 'error' ? [String(msg)] : []));
  }
}

/** Whether two legs hold the same in the first `bytes` of their mirror. */
export const areEqual = (a: Disk, b: Disk, bytes: number): boolean =>
  a.read(DATA_AT, bytes).equals(b.read(DATA_AT, bytes));

/** Keeps the daemon from reloading a table while `work` runs. */
export async function withoutReloads(machine: Machine, work: () => Promise<void>): Promise<void> {
  const lock = await machine.start(
    "flock /dev/mapper/control sh -c 'mkfifo /run/go; echo locked; read x </run/go'",
  );
  await lock.waitFor('locked', SLOW.timeout);
  await work();
  await machine.run('echo >/run/go');
}

/** Loads tables into the mirror `m` by hand, even under the lock that dmlog takes. Each must fail. */
export async function refusesTablesByHand(machine: Machine): Promise<void> {
  const look = async () =>
    (await machine.run('dmsetup table m-dmlog-writes; dmsetup table --inactive m-dmlog-writes')).stdout;
  const before = await look();
  const own = before.trim();
  const edited = [
    own.replace(/permit=\w+/, 'labelled'),
    own.replace(/permit=\w+/, 'nosync'),
    own.replace(/ 2 (\S+ \d+) (\S+ \d+)/, ' 2 $2 $1'),
    own.replace(/ 1 handle_errors$/, ''),
  ];
  expect(edited).not.toContain(own);
  for (const input of [own, ...edited]) {
    const load = 'flock /dev/mapper/control dmsetup load m-dmlog-writes';
    expect((await machine.run(load, { input, check: false })).stderr).toContain('reload ioctl');
  }
  expect(await look()).toBe(before);
}

/** Runs dmlogctl, and `fault` between the load of the mirror's table and the resume. */
export const duringReload = (machine: Machine, command: string, fault: (pid: number) => Promise<unknown>) =>
  beforeDmsetup('resume*m-dmlog-writes|resume*" m"', machine, command, fault);

/** Puts a dmsetup in front that {@link beforeDmsetup} can stop. Returns the environment for a daemon that uses it. */
export async function stoppableDmsetup(machine: Machine): Promise<{ PATH: string }> {
  const { stdout } = await machine.run('command -v dmsetup; echo $PATH');
  const [real, path] = stdout.split('\n');
  const input = `#!/bin/sh\n[ ! -e /run/stop ] || . /run/stop\nexec ${real} "$@"\n`;
  await machine.run('mkdir -p /run/slow; cd /run/slow; cat >next; chmod +x next; mv next dmsetup', { input });
  return { PATH: `/run/slow:${path}` };
}

/** Runs dmlogctl, and `fault` before the first dmsetup whose arguments match this shell pattern. */
export async function beforeDmsetup(
  pattern: string,
  machine: Machine,
  command: string,
  fault: (pid: number) => Promise<unknown>,
): Promise<RunResult> {
  const { PATH } = await stoppableDmsetup(machine);
  const input = `case "$*" in ${pattern}) rm /run/stop; cat /run/pid >/run/loaded; read x </run/go;; esac\n`;
  await machine.run('cd /run; rm -f loaded go; mkfifo loaded go; cat >stop', { input });
  const ended = machine.run(`echo $$ >/run/pid; PATH=${PATH} exec ${DMLOGCTL} ${command}`, { check: false });
  const { stdout: pid, stderr } = await Promise.race([machine.run('cat /run/loaded'), ended]);
  expect(stderr).toBe('');
  await fault(Number(pid));
  await machine.run('echo >/run/go');
  return ended;
}
