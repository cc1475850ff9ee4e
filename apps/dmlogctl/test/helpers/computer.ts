import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ImageRecord } from '@dmlog/log';
import type { SavedLegs } from '@dmlog/log/internal';
import { CommandFailure, ExitCode, type TypedDevice } from '@dmlog/mirrors';
import type { Environment } from '../../src/index.js';
import { noDevice, scratch, TestDaemon } from './daemon.js';

const MIB = 1 << 20;
const NOTHING = { isLog: false, signatures: [] };

/** A machine with disks a to d, each with a worldwide name, a log device, and a device-mapper of its own. */
export class Computer {
  readonly directory = join(scratch(), 'mirrors.d');
  readonly away = new Set<string>();
  readonly contents: Record<string, TypedDevice['content']> = {};
  readonly numbers: Record<string, string> = {
    sde: '8:80',
    a: '8:0',
    b: '8:16',
    c: '8:32',
    d: '8:48',
    log: '8:64',
  };
  /** Loaded tables, by device. */
  readonly tables = new Map<string, string>();
  readonly calls: string[] = [];
  inSync = 16;
  /** The device-mapper uuid of the mirror. */
  uuid = '';
  /** As disks of virtual machines are: nothing identifies them. */
  areNameless = false;
  /** Disks that have the id of another one. */
  readonly identities: Record<string, string> = {};
  written: ImageRecord | null = null;
  notes: SavedLegs[] = [];
  /** Disks that something other than a mirror has. */
  readonly claimed = new Set<string>();
  /** Further parts of the commands' environment. */
  parts: Partial<Environment> = {};
  daemon!: Pick<TestDaemon, 'ctl'>;

  async start(): Promise<this> {
    this.daemon = await TestDaemon.start();
    return this;
  }

  declare(legs: readonly string[], more = 'waitSeconds = 0\n'): void {
    mkdirSync(this.directory, { recursive: true });
    const text = `# mine\nlegs = ${JSON.stringify(legs.map((leg) => `/dev/${leg}`))}\nlog = "/dev/log"\n${more}`;
    writeFileSync(join(this.directory, 'm.toml'), text);
  }

  get declared(): string {
    return readFileSync(join(this.directory, 'm.toml'), 'utf8');
  }

  /** The log is of these legs; `stale` lack data. */
  record(legs: readonly string[], stale: readonly string[] = [], inTable = legs.length): ImageRecord {
    const devices = legs.map((name) => ({
      identity: this.areNameless ? null : name.repeat(32),
      deviceNumber: null,
      sequence: null,
      offsetSectors: 0,
      name,
      staleSince: stale.includes(name) ? 1000 : null,
      isNew: false,
    }));
    const record = {
      targetSectors: 16_384,
      regionSizeSectors: 1024,
      regionCount: 16,
      madeByNosync: false,
      legs: devices.map(({ identity }) => identity),
      devices,
      inTable,
      boot: null,
    };
    this.contents['log'] = { isLog: true, signatures: [], record };
    return record;
  }

  #device(name: string, word: string): TypedDevice {
    const number = this.numbers[name] as string;
    const identity = this.areNameless ? null : (this.identities[name] ?? name).repeat(32);
    const leg = { identity, deviceNumber: number, sequence: 1, name, isStandIn: false };
    const holders = [...this.tables].flatMap(([holder, line]) =>
      line.includes(` ${number} `) ? holder : [],
    );
    const content = this.contents[name] ?? NOTHING;
    return {
      word,
      number,
      sizeBytes: 16 * MIB,
      holders,
      below: [],
      content,
      leg,
      isClaimed: this.claimed.has(name),
    };
  }

  readonly #look = async (word: string): Promise<TypedDevice> => {
    const name = Object.keys(this.numbers).find(
      (one) => word === `/dev/${one}` || word === this.numbers[one],
    );
    if (name === undefined || this.away.has(name)) throw new CommandFailure(ExitCode.NO_INPUT, `no ${word}`);
    return this.#device(name, word);
  };

  readonly #dmsetup = async (args: readonly string[], input = ''): Promise<string> => {
    const [command = '', name = ''] = args;
    const last = args.at(-1) as string;
    if (!['table', 'status', 'info'].includes(command))
      this.calls.push(`${args.join(' ')}${input === '' ? '' : ` < ${input.trim()}`}`);
    if (command === 'create') this.tables.set(name, this.#numbered(last));
    if (command === 'load') this.tables.set(name, this.#numbered(input.trim()));
    if (command === 'remove') this.tables.delete(last);
    if (command === 'info' && args.includes('uuid')) return `${this.uuid}\n`;
    if (command === 'info') return 'L--w';
    if (command === 'status') {
      const [, n = '0', legs = ''] = / (\d) ((?:\d+:\d+ 0 )+)/.exec(this.tables.get(last) ?? '') ?? [];
      return `0 16384 mirror ${n} ${legs.replaceAll(' 0 ', ' ')}${this.inSync}/16 1 ${'A'.repeat(Number(n))} 3 disk 8:64 A`;
    }
    const table = this.tables.get(last);
    if (command === 'table' && table === undefined) throw noDevice(last);
    return table ?? '';
  };

  /** As the kernel shows it. */
  #numbered(line: string): string {
    return line.replace(/\/dev\/(\w+) /g, (_, name: string) => `${this.numbers[name]} `);
  }

  /** What happens just before a command gets the lock of tables. */
  onLock = (): void => {};

  run(...args: string[]) {
    return this.daemon.ctl(args, {
      dmsetup: this.#dmsetup,
      tableLock: () => {
        this.onLock();
        return () => {};
      },
      lookAtDevice: this.#look,
      legNotes: async () => this.notes,
      mirrorsDirectory: this.directory,
      allDevices: async () =>
        Object.keys(this.numbers).flatMap((name) =>
          this.away.has(name) ? [] : (this.#device(name, name).leg as NonNullable<TypedDevice['leg']>),
        ),
      writeRecord: async (_, record) => {
        this.written = record;
      },
      ...this.parts,
    });
  }

  /** The legs of the live mirror, by name. */
  get legs(): string {
    const [, legs = ''] = / \d ((?:\d+:\d+ 0 )+)/.exec(`${this.tables.get('m')} `) ?? [];
    return legs
      .split(' 0 ')
      .map((number) => Object.keys(this.numbers).find((name) => this.numbers[name] === number) ?? number)
      .join(' ')
      .trim();
  }
}
