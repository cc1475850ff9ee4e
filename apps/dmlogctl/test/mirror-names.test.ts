import { beforeEach, describe, expect, it } from 'vitest';
import { Computer } from './helpers/computer.js';
import { fakeDmsetup, run } from './helpers/daemon.js';

let machine: Computer;
beforeEach(async () => {
  machine = await new Computer().start();
});

describe('the name of a mirror', () => {
  it('may be its path in /dev/mapper, and the declaration is found', async () => {
    machine.declare(['a', 'b']);
    expect(await machine.run('up', '/dev/mapper/m')).toMatchObject({ code: 0 });
    const replaced = await machine.run('leg', 'replace', '/dev/mapper//m', '/dev/a', '/dev/c', '--no-wait');
    expect(replaced).toMatchObject({ code: 0 });
    expect(machine.declared).toContain('/dev/c');
    expect(await machine.run('adjust', '/dev/mapper/m')).toMatchObject({ out: 'm is as declared\n' });
    expect(await machine.run('down', '/dev/mapper/m')).toMatchObject({ code: 0 });
    expect(machine.calls.at(-1)).toBe('remove --retry m');
  });

  it.each([
    ['my\\x20data', "'my data'"],
    ['/dev/mapper/my\\x20data', "'my data'"],
    ['\\xc3\\xbc', "'ü'"],
    ['a\\x2db', "'a\\x2db'"],
  ])('may be mangled: %s', async (word, name) => {
    const { dmsetup } = fakeDmsetup({ table: '0 8 mirror core 1 2 2 8:0 0 8:16 0' });
    const { out } = await run(['mirror', 'remove', word, '--dry-run'], { dmsetup });
    expect(out).toBe(`dmsetup remove --retry ${name}\n`);
  });

  it.each([
    ['my data', ['--save'], /only letters, digits/],
    ['.hidden', ['--save'], /does not start with a dot/],
    ['-f', [], /for an option/],
    ['control', [], /is taken/],
    ['a\nb', [], /control character/],
    ['a b\\x20c', [], /partly mangled/],
    ['x'.repeat(111), [], /111 bytes/],
    ['/dev/null', [], /not a device-mapper device/],
  ])('is checked before anything is made: %j', async (name, flags, message) => {
    const made = await machine.run('mirror', 'create', '--leg', '/dev/a', '/dev/b', ...flags, '--', name);
    expect(made).toMatchObject({ code: 64, error: expect.stringMatching(message) });
    expect(machine.calls).toEqual([]);
  });
});

describe('a failure of dmsetup', () => {
  it.each([
    'up m',
    'down m',
    'down --all',
    'adjust m',
    'import',
    'import m',
    'leg add m /dev/c',
    'mirror remove m',
    'mirror attach m',
    'mirror handover m',
    'mirror log m /dev/c',
  ])('is a failure of %s', async (command) => {
    machine.declare(['a', 'b']);
    const said = '/dev/mapper/control: open failed: No such device or address';
    const dmsetup = () => Promise.reject(new Error(said));
    const failed = await machine.daemon.ctl(command.split(' '), {
      dmsetup,
      mirrorsDirectory: machine.directory,
    });
    expect(failed).toMatchObject({ code: 71, out: '', error: expect.stringContaining(said) });
  });
});

describe('a mirror of LVM', () => {
  it.each([
    ['leg replace m /dev/a /dev/c', 'lvconvert --repair'],
    ['leg add m /dev/c', 'lvconvert -m +1'],
    ['leg remove m /dev/a', 'lvconvert -m -1'],
    ['mirror log m /dev/c', 'lvconvert --mirrorlog'],
    ['adjust m', 'lvextend'],
  ])('is refused by %s', async (command, advice) => {
    machine.declare(['a', 'b']);
    await machine.run('up', 'm');
    machine.uuid = 'LVM-abc';
    const refused = await machine.run(...command.split(' '));
    expect(refused).toMatchObject({ code: 64, error: expect.stringContaining(advice) });
    expect(machine.calls).toHaveLength(1);
  });
});
