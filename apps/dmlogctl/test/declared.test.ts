import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { Computer } from './helpers/computer.js';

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
    expect(begun).toMatchObject({ code: 0, error: expect.stringContaining('m starts without /dev/a') });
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
      error: expect.stringContaining('/dev/c is not the disk that m had before'),
    });
    expect(machine.legs).toBe('a b');
  });

  it.each([
    ['the log device', 'log', true, /only the log device records/],
    ['a leg of a mirror that never was', 'b', false, /it is not known whether \/dev\/a has all data/],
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
      error: expect.stringContaining('does not manage the legs'),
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

  it('are planned again where the daemon has exchanged the table since the command looked', async () => {
    const { tables } = machine;
    machine.onLock = () => void tables.set('m', String(tables.get('m')).replace('8:0 0 8:16', '8:16 0 8:0'));
    expect(await machine.run('leg', 'add', 'm', '/dev/c', '--no-wait')).toMatchObject({ code: 0 });
    expect(machine.legs).toBe('b c a');
  });

  it('stay where another command has added a leg since the command looked', async () => {
    const { declared, tables } = machine;
    machine.onLock = () =>
      void tables.set('m', String(tables.get('m')).replace(' 2 8:0 0', ' 3 8:0 0 8:48 0'));
    expect(await machine.run('leg', 'replace', 'm', '/dev/b', '/dev/c', '--no-wait')).toMatchObject({
      code: 75,
      error: expect.stringContaining('reloaded by something else'),
    });
    expect([machine.legs, machine.declared]).toEqual(['a d b', declared]);
  });

  it('are added and removed, two of them at least staying', async () => {
    expect(await machine.run('leg', 'remove', 'm', '/dev/b')).toMatchObject({
      code: 64,
      error: expect.stringContaining('leg replace'),
    });
    expect(await machine.run('leg', 'add', 'm', '/dev/d', '--no-wait')).toMatchObject({ code: 0 });
    expect(machine.legs).toBe('a d b');
    expect(await machine.run('leg', 'remove', 'm', '/dev/a')).toMatchObject({ code: 0 });
    expect(machine.legs).toBe('d b');
  });

  it('are what was typed, also where the old disk is still there and the new one has no lasting name', async () => {
    expect(await machine.run('leg', 'replace', 'm', '/dev/a', '/dev/sde', '--no-wait')).toMatchObject({
      code: 0,
    });
    expect(machine.legs).toBe('b sde');
  });

  it('keep the one that the others are being copied from', async () => {
    machine.inSync = 15;
    delete machine.contents['log'];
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

  it('are not forced on a declared disk that the command does not name', async () => {
    machine.declare(['a', 'b', 'c']);
    machine.contents['c'] = { isLog: false, signatures: [{ what: 'an ext file system', id: '' }] };
    expect(await machine.run('leg', 'add', 'm', '/dev/d', '--no-wait', '--force')).toMatchObject({ code: 0 });
    expect(machine.legs).toBe('a d b');
  });

  it('lose the one that is removed, also while a declared disk is away', async () => {
    await machine.run('leg', 'add', 'm', '/dev/d', '--no-wait');
    machine.declare(['a', 'b', 'c', 'd']);
    machine.away.add('c');
    expect(await machine.run('leg', 'remove', 'm', '/dev/d')).toMatchObject({ code: 0 });
    expect(machine.legs).toBe('a b');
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

it('a record that cannot be read stops each start until a leg is chosen', async () => {
  machine.declare(['a', 'b']);
  machine.contents['log'] = { isLog: true, signatures: [], recordFault: 'the record is damaged' };
  for (const command of ['up m', 'up m --force', 'mirror create m --leg /dev/a /dev/b --log /dev/log'])
    expect(await machine.run(...command.split(' '))).toMatchObject({
      code: 75,
      error: expect.stringContaining('the record is damaged'),
    });
  expect(machine.calls).toEqual([]);
  expect(await machine.run('up', 'm', '--from', '/dev/b')).toMatchObject({ code: 0 });
  expect(machine.tables.get('m')).toContain(' 1024 sync 2 8:16 0 8:0 0 ');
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
