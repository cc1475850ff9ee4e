import { expect } from 'vitest';
import { type Disk, type Lab, type Machine, type Needs, parseMirrorStatus } from '../src/index.js';
import { type Daemon, startSingled } from '../src/singled.js';

const SLOW = { timeout: 120_000, interval: 700 };

export type Leg = 'a' | 'b' | 'c';
export type Disks = Record<Leg | 'log', Disk>;

/**
 * A machine whose legs are devices with a uuid, as volumes are: they can be made to fail, and are known again
 * after a boot.
 */
export class Rig {
  readonly machine: Machine;
  singled: Daemon;
  readonly sectors: number;

  private constructor(machine: Machine, singled: Daemon, sectors: number) {
    this.machine = machine;
    this.singled = singled;
    this.sectors = sectors;
  }

  static async boot(
    lab: Lab,
    disks: Disks,
    legs: readonly Leg[],
    needs: Needs = {},
    args: readonly string[] = [],
  ): Promise<Rig> {
    const machine = await lab.boot({ ...needs, disks });
    const rig = new Rig(
      machine,
      await startSingled(machine, { args: ['--log-level', 'info', ...args] }),
      disks.a.sectors,
    );
    for (const leg of legs)
      await machine.run(`dmsetup create ${leg} --uuid LEG-${leg} --table "${rig.#good(leg)}"`);
    return rig;
  }

  #good(leg: Leg): string {
    return `0 ${this.sectors} linear ${this.machine.device(leg)} 0`;
  }

  table(...legs: string[]): string {
    const places = legs.map((leg) => `/dev/mapper/${leg} 0`).join(' ');
    return `0 ${this.sectors} mirror userspace 4 LVM-m disk ${this.machine.device('log')} 1024 ${legs.length} ${places} 1 handle_errors`;
  }

  async #exchange(leg: Leg, table: string): Promise<void> {
    await this.machine.run(
      `dmsetup load ${leg} --table "${table}" && dmsetup suspend --noflush --nolockfs ${leg} && dmsetup resume ${leg}`,
    );
  }

  kill = (leg: Leg) => this.#exchange(leg, `0 ${this.sectors} error`);
  heal = (leg: Leg) => this.#exchange(leg, this.#good(leg));

  /** The mirror's legs by name, in the table's order, and whether all is in sync; `-`: there is no mirror. */
  async look(): Promise<string> {
    const { stdout } = await this.machine.run(
      'dmsetup info -c --noheadings --separator " " -o major,minor,name; dmsetup status --noflush m',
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
    await expect.poll(() => this.look(), SLOW).toMatch(legs);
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
