import { writeFileSync } from 'node:fs';
import { beforeEach, describe, expect, it } from 'vitest';
import { judgeSamples } from '../../../packages/mirrors/src/checks/leg-comparison.js';
import { Computer } from './helpers/computer.js';

const holding = (id: string) => ({ isLog: false, signatures: [{ what: 'an ext file system', id }] });

let machine: Computer;
beforeEach(async () => {
  machine = await new Computer().start();
  machine.declare(['a', 'b']);
});

describe('a disk with the id of a missing leg', () => {
  beforeEach(() => {
    machine.record(['a', 'b']);
    machine.contents['a'] = holding('mirror');
    machine.away.add('b');
    machine.identities['c'] = 'b';
  });

  it('is taken by up if it holds the same file system', async () => {
    machine.contents['c'] = holding('mirror');
    await machine.run('up', 'm');
    expect(machine.legs).toBe('a c');
  });

  it('is left alone by up and adjust if it holds another one', async () => {
    machine.contents['c'] = holding('stranger');
    expect((await machine.run('up', 'm')).error).toContain('has the id of a leg of m, but not its data');
    await machine.run('adjust', 'm', '--force');
    expect(machine.tables.get('m')).not.toContain('8:32');
  });

  it('is refused as a leg of a clustered mirror if it holds another one', async () => {
    machine.contents['c'] = holding('stranger');
    machine.tables.set(
      'm',
      '0 16384 mirror userspace 4 U clustered-disk 8:64 1024 2 8:0 0 8:0 0 1 handle_errors',
    );
    expect(await machine.run('leg', 'add', 'm', '/dev/c', '--force')).toMatchObject({
      code: 64,
      error: expect.stringContaining('would not get a full resync'),
    });
  });

  it('is not picked if a second device has that id', async () => {
    machine.identities['d'] = 'b';
    machine.contents['c'] = machine.contents['d'] = holding('mirror');
    expect((await machine.run('up', 'm')).error).toContain('m starts without /dev/b');
  });

  it('is no source if it is blank and no other leg is there', async () => {
    machine.away.add('a');
    expect(await machine.run('up', 'm')).toMatchObject({ code: 75 });
    expect({ calls: machine.calls, written: machine.written }).toEqual({ calls: [], written: null });
  });
});

describe('two legs with one id', () => {
  beforeEach(() => {
    machine.identities['b'] = 'a';
  });

  it('still start if the log has both and calls neither stale', async () => {
    machine.record(['a', 'a']);
    expect(await machine.run('up', 'm')).toMatchObject({ code: 0 });
  });

  it('need a choice if one of them is stale', async () => {
    const record = machine.record(['a', 'a']);
    Object.assign(record.devices[1] ?? {}, { staleSince: 1000 });
    expect(await machine.run('up', 'm')).toMatchObject({
      code: 75,
      error: expect.stringContaining('nothing tells which'),
    });
    expect(await machine.run('up', 'm', '--from', '/dev/b')).toMatchObject({ code: 0 });
    expect(machine.tables.get('m')).toContain(' sync 2 8:16 0 8:0 0 ');
  });
});

describe('legs without an id, after a boot, and an outdated declaration', () => {
  beforeEach(() => {
    machine.areNameless = true;
  });

  it('begin with a leg that the log has, and the other disk is copied whole', async () => {
    machine.record(['b', 'c']);
    await machine.run('up', 'm');
    expect(machine.tables.get('m')).toContain(' sync 2 8:16 0 8:0 0 ');
  });

  it('do not begin on a lone disk that the log does not have', async () => {
    machine.record(['b', 'c']);
    machine.away.add('b');
    expect(await machine.run('up', 'm')).toMatchObject({
      code: 75,
      error: expect.stringContaining('not know /dev/a'),
    });
  });

  it('do not begin while the legs that the log has are there', async () => {
    machine.record(['c', 'd']);
    for (const name of 'abcd') machine.contents[name] = holding('mirror');
    expect(await machine.run('up', 'm')).toMatchObject({
      code: 75,
      error: expect.stringContaining('legs c and d'),
    });
  });

  it('begin if the disks only have new names', async () => {
    machine.record(['c', 'd']);
    for (const name of 'ab') machine.contents[name] = holding('mirror');
    expect(await machine.run('up', 'm')).toMatchObject({ code: 0 });
    expect(machine.tables.get('m')).toContain(' 1024 2 8:0 0 8:16 0 ');
  });
});

it.each([
  ['1230', '1230', 'copy'],
  ['1234', '1239', 'copy'],
  ['1230', '1000', 'copy'],
  ['1230', '1890', 'other'],
  ['1000', '0900', 'other'],
  ['1230', '0000', 'blank'],
  ['0000', '0010', 'reference-blank'],
  ['0000', '0000', 'unknown'],
])('legs with the blocks %s and %s: %s', (reference, leg, likeness) => {
  const blocks = (text: string) => Buffer.concat([...text].map((digit) => Buffer.alloc(4096, Number(digit))));
  expect(judgeSamples([{ region: 0, reference: blocks(reference), leg: blocks(leg) }])).toBe(likeness);
});

describe('a mirror without a log whose first leg is blank', () => {
  beforeEach(() => {
    writeFileSync(`${machine.directory}/m.toml`, 'legs = ["/dev/a", "/dev/b"]\n');
    machine.contents['b'] = { isLog: false, signatures: [], digest: 'raw data' };
  });

  it('is not started, although the data on the other leg has no signature', async () => {
    expect(await machine.run('up', 'm')).toMatchObject({
      code: 75,
      error: expect.stringContaining('/dev/a is blank, and would be copied over the data on /dev/b'),
    });
    expect(machine.tables.has('m')).toBe(false);
  });

  it.each([
    ['a', 'a b'],
    ['b', 'b a'],
  ])('starts from the leg %s if the operator names it', async (leg, legs) => {
    await machine.run('up', 'm', '--from', `/dev/${leg}`);
    expect(machine.legs).toBe(legs);
  });
});
