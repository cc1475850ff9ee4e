import { beforeAll, describe, expect, it } from 'vitest';
import { disk, type Machine } from '../src/index.js';
import { programPath } from '../src/programs.js';
import { startSingled } from '../src/singled.js';
import { useLab } from './support.js';

/** `dmlogctl mirror create` on real devices: what was typed is judged before anything is written. */
const lab = useLab();

const DMLOGCTL = programPath('dmlogctl');
const disks = { a: disk('8M'), b: disk('8M'), log: disk('1M'), other: disk('8M') };
let machine: Machine;

beforeAll(async () => {
  machine = await lab().boot({ disks });
  await startSingled(machine);
  await machine.run(`mkfs.ext4 -q ${machine.device('other')}
    ln -s ${machine.device('a')} /dev/again`);
});

/** With `a`, `b`, `log` and `other` for the devices. */
const create = (legs: string, log: string, more = '') => {
  const nodes = (names: string) => names.replace(/\b(a|b|log|other)\b/g, (name) => machine.device(name));
  const command = `mirror create m --leg ${nodes(legs)} --log ${nodes(log)} --region-size 512K ${more}`;
  return machine.run(`node ${DMLOGCTL} ${command}`, { check: false });
};
const other = async () => {
  const { stdout } = await machine.run(`sync; sha256sum <${machine.device('other')}; dmsetup ls`);
  return stdout;
};

describe('mirror create', () => {
  it.each([
    [
      'a file system on the log device',
      'a b',
      'other',
      /(ub|v)dd holds an ext file system: the log would overwrite/,
    ],
    [
      'a file system on the second leg',
      'a other',
      'log',
      /(ub|v)dd holds an ext file system that the first leg does not have/,
    ],
    ['a leg as the log', 'a b', 'a', /same device/],
    ['a leg twice, by a link', 'a /dev/again', 'log', /same device/],
  ])('refuses %s, and writes nothing', async (_, legs, log, message) => {
    const before = await other();
    expect(await create(legs, log)).toMatchObject({ code: 64, stderr: expect.stringMatching(message) });
    expect(await other()).toBe(before);
  });

  it('refuses a leg that is mounted, and a device that is none', async () => {
    await machine.run(`mkdir -p /mnt/o && mount ${machine.device('other')} /mnt/o`);
    expect(await create('a other', 'log')).toMatchObject({
      code: 71,
      stderr: expect.stringContaining('is in use'),
    });
    await machine.run('umount /mnt/o');
    expect(await create('a /dev/nothing', 'log')).toMatchObject({ code: 66 });
    expect(await create('a /dev/null', 'log')).toMatchObject({ code: 71 });
  });

  it('takes the same line again at every boot, with a file system on the mirror', async () => {
    expect(await create('a b', 'log')).toMatchObject({ code: 0, stderr: '' });
    expect(await create('a b', 'log')).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('in use by m'),
    });
    await machine.run('mkfs.ext4 -q /dev/mapper/m');
    await machine.waitInSync('m');
    await machine.run(`node ${DMLOGCTL} mirror remove m`);
    expect(await create('a b', 'log')).toMatchObject({ code: 0, stderr: '' });
    await machine.run(`fsck.ext4 -fn /dev/mapper/m && node ${DMLOGCTL} mirror remove m`);
    // The legs exchanged, or one of another mirror.
    expect(await create('other b', 'log')).toMatchObject({
      code: 64,
      stderr: expect.stringMatching(/(ub|v)db/),
    });
  });

  it('lets a mirror begin without a leg that fails', async () => {
    await machine.run("dmsetup create dead --table '0 16384 error'");
    const begun = await create('a /dev/mapper/dead', 'log');
    expect(begun).toMatchObject({ code: 0, stderr: expect.stringContaining('dead cannot be read') });
    await machine.run(
      `fsck.ext4 -fn /dev/mapper/m && node ${DMLOGCTL} mirror remove m && dmsetup remove --retry dead`,
    );
  });

  it('overwrites a file system where it is told to, though the log calls all regions in sync', async () => {
    expect(await create('a other', 'log', '--force')).toMatchObject({ code: 0, stderr: '' });
    await machine.waitInSync('m');
    await machine.run(`node ${DMLOGCTL} mirror remove m
      cmp ${machine.device('a')} ${machine.device('other')}`);
  });
});
