import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ImageRecord } from '@dmlog/log';
import { beforeEach, describe, expect, it } from 'vitest';
import { CommandFailure, ExitCode } from '../src/exit-codes.js';
import type { TypedDevice } from '../src/index.js';
import { scratch, TestDaemon } from './helpers/daemon.js';

const MIB = 1 << 20;
const NOTHING = { isLog: false, signatures: [] };

/** A machine with disks a to d, each with a worldwide name, a log device, and a device-mapper of its own. */
class Computer {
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
  /** As disks of virtual machines are: nothing identifies them. */
  areNameless = false;
  written: ImageRecord | null = null;
  daemon!: TestDaemon;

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
  record(legs: readonly string[], stale: readonly string[] = []): void {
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
      inTable: devices.length,
      boot: null,
    };
    this.contents['log'] = { isLog: true, signatures: [], record };
  }

  #device(name: string, word: string): TypedDevice {
    const number = this.numbers[name] as string;
    const identity = this.areNameless ? null : name.repeat(32);
    const leg = { identity, deviceNumber: number, sequence: 1, name, isStandIn: false };
    const holders = [...this.tables].flatMap(([holder, line]) =>
      line.includes(` ${number} `) ? holder : [],
    );
    const content = this.contents[name] ?? NOTHING;
    return { word, number, sizeBytes: 16 * MIB, holders, below: [], content, leg };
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
    if (command === 'info') return 'L--w';
    if (command === 'status') {
      const [, n = '0', legs = ''] = / (\d) ((?:\d+:\d+ 0 )+)/.exec(this.tables.get(last) ?? '') ?? [];
      return `0 16384 mirror ${n} ${legs.replaceAll(' 0 ', ' ')}${this.inSync}/16 1 ${'A'.repeat(Number(n))} 3 disk 8:64 A`;
    }
    const table = this.tables.get(last);
    if (command === 'table' && table === undefined) throw new Error(`no device ${last}`);
    return table ?? '';
  };

  /** As the kernel shows it. */
  #numbered(line: string): string {
    return line.replace(/\/dev\/(\w+) /g, (_, name: string) => `${this.numbers[name]} `);
  }

  run(...args: string[]) {
    return this.daemon.ctl(args, {
      dmsetup: this.#dmsetup,
      lookAtDevice: this.#look,
      mirrorsDirectory: this.directory,
      allDevices: async () =>
        Object.keys(this.numbers).flatMap((name) =>
          this.away.has(name) ? [] : (this.#device(name, name).leg as NonNullable<TypedDevice['leg']>),
        ),
      writeRecord: async (_, record) => {
        this.written = record;
      },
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

let machine: Computer;
beforeEach(async () => {
  machine = await new Computer().start();
});

describe('up and down', () => {
  it('make and remove what is declared, and may be repeated', async () => {
    machine.declare(['a', 'b'], 'uuid = "U"\nsize = "8M"\n');
    expect(await machine.run('up', 'm')).toMatchObject({ code: 0, error: '' });
    expect(machine.tables.get('m')).toBe(
      '0 16384 mirror userspace 4 U disk 8:64 1024 2 8:0 0 8:16 0 1 handle_errors',
    );
    expect(await machine.run('up', '--all')).toMatchObject({ code: 0, out: 'm is up\n' });
    expect(await machine.run('down', 'm')).toMatchObject({ code: 0 });
    expect(await machine.run('down', 'm')).toMatchObject({ code: 0, out: 'm is down\n' });
    expect(machine.calls.map((call) => call.split(' ')[0])).toEqual(['create', 'remove']);
  });

  it('start a mirror with atBoot = false only by its name', async () => {
    machine.declare(['a', 'b'], 'atBoot = false\n');
    const left = { code: 0, out: 'm stays down: it has atBoot = false\n' };
    expect(await machine.run('up', '--all')).toMatchObject(left);
    expect(await machine.run('adjust', 'm')).toMatchObject(left);
    expect(machine.calls).toEqual([]);
    await machine.run('up', 'm');
    expect(machine.legs).toBe('a b');
  });

  it('put a leg first that has all data', async () => {
    machine.declare(['a', 'b']);
    machine.record(['a', 'b'], ['a']);
    expect(await machine.run('up', 'm')).toMatchObject({
      code: 0,
      error: expect.stringContaining('/dev/b comes first'),
    });
    expect(machine.legs).toBe('b a');
  });

  it('begin without a leg that does not come, which is on the log device before', async () => {
    machine.declare(['a', 'b']);
    machine.record(['a', 'b']);
    machine.away.add('a');
    const begun = await machine.run('up', 'm');
    expect(begun).toMatchObject({ code: 0, error: expect.stringContaining('m begins without /dev/a') });
    expect(machine.written?.devices).toMatchObject([
      { name: 'a', staleSince: expect.any(Number) },
      { staleSince: null },
    ]);
    expect(machine.tables.get('m')).toMatch(/ 2 8:16 0 \/dev\/mapper\/m-missing 0$/);
    expect(machine.calls.at(-1)).toBe('remove --deferred m-missing');
  });

  it('do not begin on a leg that lacks data, unless told to', async () => {
    machine.declare(['a', 'b']);
    machine.record(['a', 'b'], ['b']);
    machine.away.add('a');
    const refused = await machine.run('up', 'm');
    expect(refused).toMatchObject({
      code: 75,
      error: expect.stringMatching(/lacks writes.*; a is missing.*up m --force/s),
    });
    expect(machine.tables.size).toBe(0);
    expect(machine.written).toBeNull();
    expect(await machine.run('up', 'm', '--force')).toMatchObject({ code: 0 });
    expect(machine.tables.get('m')).toMatch(/ 1024 sync 2 8:16 0 \/dev\/mapper\/m-missing 0$/);
  });

  it('find a disk that is called otherwise by now, and leave another one in its place alone', async () => {
    machine.declare(['a', 'c']);
    machine.record(['a', 'b']);
    const begun = await machine.run('up', 'm');
    expect(begun).toMatchObject({
      code: 0,
      error: expect.stringContaining('/dev/c is another disk than m had'),
    });
    expect(machine.legs).toBe('a b');
  });

  it.each([
    ['the log device', 'log', true, /only the log device tells/],
    ['a leg of a mirror that never was', 'b', false, /nothing tells whether \/dev\/a has all data/],
  ])('refuse to begin without %s', async (_, away, isKnown, message) => {
    machine.declare(['a', 'b']);
    if (isKnown) machine.record(['a', 'b']);
    machine.away.add(away);
    expect(await machine.run('up', 'm')).toMatchObject({ code: 75, error: expect.stringMatching(message) });
    expect(machine.calls).toEqual([]);
  });

  it('leave a clustered mirror alone that lacks a leg, unless the daemon guards the legs', async () => {
    machine.declare(['a', 'b'], 'waitSeconds = 0\nclustered = true\n');
    machine.record(['a', 'b']);
    machine.away.add('b');
    const refused = await machine.run('up', 'm', '--force');
    expect(refused).toMatchObject({
      code: 75,
      error: expect.stringContaining('does not look after the legs'),
    });
    expect({ calls: machine.calls, written: machine.written }).toEqual({ calls: [], written: null });
  });

  it('say which file is wrong, and go on with the others', async () => {
    machine.declare(['a', 'b']);
    writeFileSync(join(machine.directory, 'bad.toml'), '\nlegs = 7\n');
    const done = await machine.run('up', '--all');
    expect(done).toMatchObject({
      code: 65,
      error: expect.stringMatching(/bad\.toml:2: `legs`: .*write legs = \[/),
    });
    expect(machine.legs).toBe('a b');
    expect(await machine.run('up', 'n')).toMatchObject({
      code: 66,
      error: expect.stringContaining('n.toml'),
    });
    expect(await machine.run('up')).toMatchObject({ code: 64 });
  });
});

describe('the legs of a live mirror', () => {
  beforeEach(async () => {
    machine.declare(['a', 'b']);
    await machine.run('up', 'm');
    machine.record(['a', 'b']);
    machine.calls.length = 0;
  });

  it('stay where nothing else is declared, also where one of them is away', async () => {
    expect(await machine.run('adjust', 'm')).toMatchObject({ code: 0, out: 'm is as declared\n' });
    machine.away.add('b');
    expect(await machine.run('adjust', 'm')).toMatchObject({ code: 0, out: 'm is as declared\n' });
    expect(machine.calls).toEqual([]);
  });

  it('are replaced, the new one copied whole, and the declaration says so', async () => {
    const replaced = await machine.run('leg', 'replace', 'm', '/dev/a', '/dev/c', '--no-wait');
    expect(replaced).toMatchObject({ code: 0, error: '' });
    expect(machine.legs).toBe('b c');
    expect(machine.tables.get('m')).toContain(' 1024 sync 2 ');
    expect(machine.declared).toMatch(/^# mine\nlegs = \[\n {2}"\/dev\/b",\n {2}"\/dev\/c",\n\]\nlog/);
    // Once more, as after a power cut.
    expect(await machine.run('leg', 'replace', 'm', '/dev/a', '/dev/c', '--no-wait')).toMatchObject({
      code: 0,
    });
    expect(machine.calls.filter((call) => call.startsWith('load'))).toHaveLength(1);
  });

  it('are added and removed, two of them at least staying', async () => {
    expect(await machine.run('leg', 'remove', 'm', '/dev/b')).toMatchObject({
      code: 64,
      error: expect.stringContaining('leg replace'),
    });
    expect(await machine.run('leg', 'add', 'm', '/dev/d', '--no-wait')).toMatchObject({ code: 0 });
    expect(machine.legs).toBe('a b d');
    expect(await machine.run('leg', 'remove', 'm', '/dev/a')).toMatchObject({ code: 0 });
    expect(machine.legs).toBe('b d');
  });

  it('are what was typed, also where the old disk is still there and the new one has no lasting name', async () => {
    expect(await machine.run('leg', 'replace', 'm', '/dev/a', '/dev/sde', '--no-wait')).toMatchObject({
      code: 0,
    });
    expect(machine.legs).toBe('b sde');
  });

  it('keep the one that the others are being copied from', async () => {
    machine.inSync = 15;
    machine.contents['log'] = NOTHING;
    const refused = await machine.run('leg', 'replace', 'm', '/dev/a', '/dev/c', '--no-wait');
    expect(refused).toMatchObject({ code: 75, error: expect.stringContaining('dmlogctl wait m') });
    expect(await machine.run('leg', 'replace', 'm', '/dev/b', '/dev/c', '--no-wait')).toMatchObject({
      code: 0,
    });
    expect(machine.legs).toBe('a c');
  });

  it('get a new disk copied whole that nothing tells from the old one', async () => {
    machine.areNameless = true;
    machine.record(['a', 'b']);
    expect(await machine.run('leg', 'replace', 'm', '/dev/a', '/dev/c', '--no-wait')).toMatchObject({
      code: 0,
    });
    expect(machine.tables.get('m')).toContain(' 1024 sync 2 8:16 0 8:32 0 ');
  });

  it('keep one that has all data', async () => {
    machine.record(['a', 'b'], ['b']);
    const refused = await machine.run('leg', 'replace', 'm', '/dev/a', '/dev/c', '--no-wait');
    expect(refused).toMatchObject({
      code: 75,
      error: expect.stringContaining('no leg that m would keep has all data'),
    });
    expect(machine.calls).toEqual([]);
    expect(machine.declared).toContain('/dev/a');
  });

  it('are no disk with something on it, unless forced', async () => {
    machine.contents['c'] = { isLog: false, signatures: [{ what: 'an ext file system', id: '' }] };
    const command = ['leg', 'replace', 'm', '/dev/b', '/dev/c', '--no-wait'];
    expect(await machine.run(...command)).toMatchObject({
      code: 64,
      error: expect.stringContaining('ext file system'),
    });
    expect(machine.calls).toEqual([]);
    expect(await machine.run(...command, '--force')).toMatchObject({ code: 0 });
    expect(machine.legs).toBe('a c');
  });
});

it('mirror create --save declares what it made', async () => {
  const create = [
    'mirror',
    'create',
    'm',
    '--leg',
    '/dev/a',
    '/dev/b',
    '--log',
    '/dev/log',
    '--uuid',
    'U',
    '--save',
  ];
  const made = await machine.run(...create);
  expect(made).toMatchObject({ code: 0, out: expect.stringContaining('m is declared in') });
  expect(machine.declared).toMatch(/log = "\/dev\/log"\nuuid = "U"\nsize = "32768s"\nregionSize = "512K"\n$/);
  expect(await machine.run('adjust', 'm')).toMatchObject({ code: 0, out: 'm is as declared\n' });
  expect(await machine.run(...create)).toMatchObject({
    code: 64,
    error: expect.stringContaining('declared already'),
  });
  const missing = ['mirror', 'create', 'n', '--leg', '/dev/c', 'missing', '--save'];
  expect(await machine.run(...missing)).toMatchObject({
    code: 64,
    error: expect.stringContaining('all legs'),
  });
  expect(machine.tables.has('n')).toBe(false);
});

it('up --force does not copy a stale leg over a complete one', async () => {
  machine.declare(['a', 'b']);
  machine.record(['a', 'b'], ['a']);
  expect(await machine.run('up', 'm', '--force')).toMatchObject({ code: 0 });
  expect(machine.legs).toBe('b a');
});

it.each(['utf8', 'utf16le'] as const)(
  'a declaration is read as Windows saves it, in %s',
  async (encoding) => {
    machine.declare(['a', 'b']);
    const text = `\ufeff${machine.declared.replaceAll('\n', '\r\n')}`;
    writeFileSync(join(machine.directory, 'm.toml'), text, encoding);
    expect(await machine.run('up', 'm')).toMatchObject({ code: 0 });
    expect(machine.legs).toBe('a b');
  },
);

it('leg replace does not take one leg of three for a new disk', async () => {
  machine.declare(['a', 'b', 'c']);
  await machine.run('up', 'm');
  expect(await machine.run('leg', 'replace', 'm', '/dev/a', '/dev/b')).toMatchObject({ code: 64 });
  expect(machine.legs).toBe('a b c');
});
