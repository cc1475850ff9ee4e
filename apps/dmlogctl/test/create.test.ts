import path from 'node:path';
import { ControlServer } from '@dmlog/daemon/internal';
import type { TypedDevice } from '@dmlog/mirrors';
import pino from 'pino';
import { describe, expect, it, onTestFinished } from 'vitest';
import { fakeDmsetup, run, scratch } from './helpers/daemon.js';
import { daemonStatus, logStatus } from './helpers/status.js';

const MIB = 1 << 20;
const EXT = { what: 'an ext file system', id: '1' };
const PV = { what: 'an LVM physical volume', id: '2' };
const NOTHING = { isLog: false, signatures: [] };
const LOG = { isLog: true, signatures: [] };
const holding = (...signatures: (typeof EXT)[]) => ({ isLog: false, signatures });

/** Devices by the words that name them: 16 MiB each, empty, unless `parts` say otherwise. */
function machine(parts: Readonly<Record<string, Partial<TypedDevice>>> = {}) {
  const numbers: Record<string, string> = { a: '8:0', b: '8:16', log: '8:32' };
  const { dmsetup, calls } = fakeDmsetup({ create: '' });
  const lookAtDevice = async (word: string): Promise<TypedDevice> => {
    const name = word.replace('/dev/', '');
    const number = numbers[name] ?? '8:48';
    return { word, number, sizeBytes: 16 * MIB, holders: [], below: [], content: NOTHING, ...parts[name] };
  };
  const create = (...args: string[]) => run(['mirror', 'create', 'm', ...args], { dmsetup, lookAtDevice });
  return {
    calls,
    create,
    usual: (...more: string[]) => create('--leg', '/dev/a', '/dev/b', '--log', '/dev/log', ...more),
  };
}

describe('mirror create destroys nothing', () => {
  it.each([
    [
      'a file system on the log device',
      { log: { content: holding(EXT) } },
      /log device \/dev\/log holds an ext file system/,
    ],
    [
      'another file system on the second leg',
      { a: { content: holding(EXT) }, b: { content: holding({ ...EXT, id: '9' }) } },
      /leg \/dev\/b holds an ext/,
    ],
    [
      'data on the second leg, none on the first',
      { b: { content: holding(PV) } },
      /leg \/dev\/b holds an LVM physical volume/,
    ],
    ['a log on the second leg', { b: { content: LOG } }, /leg \/dev\/b holds a dirty log/],
    ['a leg in use', { a: { holders: ['vg-lv'] } }, /\/dev\/a is in use by vg-lv/],
  ])('%s: refused, unless forced', async (_, parts, message) => {
    const { calls, usual } = machine(parts);
    const refused = await usual();
    expect(refused).toMatchObject({ code: 64, error: expect.stringMatching(message) });
    expect(refused.error).toContain('--force');
    expect(calls).toEqual([]);
    expect(await usual('--force')).toMatchObject({ code: 0, error: '' });
    expect(calls).toHaveLength(1);
  });

  it.each([
    ['data on the first leg alone', { a: { content: holding(EXT) }, log: { content: NOTHING } }],
    [
      'the same file system on both legs, and a log',
      { a: { content: holding(EXT) }, b: { content: holding(EXT) }, log: { content: LOG } },
    ],
    ['a first leg that fails', { a: { content: 'unreadable' as const }, b: { content: holding(EXT) } }],
    ['a second leg that fails', { a: { content: holding(EXT) }, b: { content: 'unreadable' as const } }],
    ['a mirrored log below a mirror', { a: { content: LOG }, b: { content: LOG } }],
  ])('%s: as at every boot', async (_, parts) => {
    const { calls, usual } = machine({ log: { content: LOG }, ...parts });
    expect(await usual()).toMatchObject({ code: 0 });
    expect(calls[0]).not.toContain(' sync ');
  });

  it.each([
    [
      'a leg as the log',
      ['--leg', '/dev/a', '/dev/b', '--log', '/dev/a'],
      /leg 1 .* and the log .* same device, 8:0/,
    ],
    ['a leg twice', ['--leg', '/dev/a', '/dev/a'], /same device/],
    ['a leg twice, by another path', ['--leg', '/dev/a', '/dev/disk/by-id/x'], /same device/],
    ['a disk and its partition', ['--leg', '/dev/a', '/dev/part'], /overlap/],
  ])('%s: no flag allows that', async (_, args, message) => {
    const { calls, create } = machine({ 'disk/by-id/x': { number: '8:0' }, part: { below: ['8:0'] } });
    const refused = await create(...args, '--force');
    expect(refused).toMatchObject({ code: 64, error: expect.stringMatching(message) });
    expect(calls).toEqual([]);
  });
});

describe('a log that was written for other legs', () => {
  const file = { content: holding(EXT) };
  it.each([
    ['an empty disk in the place of a leg', { a: file }, [], ' sync '],
    ['another content, forced', { a: file, b: { content: holding(PV) } }, ['--force'], ' sync '],
    ['a copy of the first leg', { a: file, b: file }, [], ' '],
    ['legs that tell nothing', {}, [], ' '],
    ['what was typed goes', { a: file }, ['--sync', 'nosync', '--force'], ' nosync '],
    ['nodes of a cluster, who must say the same', { a: file }, ['--clustered'], ' '],
  ])('is not believed: %s', async (_, parts, flags, words) => {
    const { calls, usual } = machine({ ...parts, log: { content: LOG } });
    const { out } = await usual(...flags);
    expect(calls[0]).toContain(` /dev/log 1024${words}2 /dev/a `);
    expect(out).toBe(
      words === ' sync '
        ? '/dev/b is not a copy of the first leg, although the log says so: all regions are copied\n'
        : '',
    );
  });
});

it('"nosync" is refused where the legs are seen to differ', async () => {
  const file = { content: holding(EXT) };
  const { calls, usual } = machine({ a: file });
  const refused = await usual('--sync', 'nosync');
  expect(refused).toMatchObject({
    code: 64,
    error: expect.stringMatching(/\/dev\/b is not a copy .*--force/),
  });
  expect(calls).toEqual([]);
  for (const parts of [{}, { a: file, b: file }])
    expect(await machine(parts).usual('--sync', 'nosync')).toMatchObject({ code: 0, error: '' });
});

describe('mirror create writes only words that a table can have', () => {
  it.each([
    [['--leg', '', '/dev/b'], /--leg is empty/],
    [['--leg', '/dev/a', '/dev/b', '--log', ''], /--log is empty/],
    [['--leg', '/dev/a', '/dev/b', '--uuid', ''], /--uuid is empty/],
    [['--leg', '/dev/a', '/dev/b', '--uuid', 'two words'], /spaces/],
    [['--leg', '/dev/a', '/dev/b', '--uuid', 'ü'.repeat(65)], /130 bytes/],
  ])('%j', async (args, message) => {
    const { calls, create } = machine();
    expect(await create(...args)).toMatchObject({ code: 64, error: expect.stringMatching(message) });
    expect(calls).toEqual([]);
  });

  it('names a device by its number where its path has a space or a backslash, or is relative', async () => {
    const { create } = machine();
    const { out } = await create(
      '--leg',
      '/dev/my disk',
      '/dev/b',
      '--log',
      'log',
      '--uuid',
      'U',
      '--dry-run',
    );
    expect(out).toContain(' U disk 8:32 1024 2 8:48 0 /dev/b 0 ');
  });

  it('refuses log arguments that the kernel could not send a second time', async () => {
    // "32768 disk <path> 1024": 16 bytes beside the path.
    const log = (bytes: number) => `/dev/${'x'.repeat(bytes - 16 - 5)}`;
    const { create } = machine();
    const args = ['--leg', '/dev/a', '/dev/b', '--log'];
    expect(await create(...args, log(331))).toMatchObject({ code: 0, error: '' });
    const refused = await create(...args, log(332));
    expect(refused).toMatchObject({ code: 64, error: expect.stringContaining('332 bytes') });
  });

  it('shows a user without rights the command, and makes nothing', async () => {
    const { calls, usual } = machine({ b: { content: 'forbidden' } });
    expect(await usual()).toMatchObject({ code: 77, error: expect.stringContaining('run this as root') });
    const dry = await usual('--dry-run');
    expect(dry).toMatchObject({ code: 0, out: expect.stringMatching(/^dmsetup create m /) });
    expect(dry.error).toContain('you may not read /dev/b');
    expect(calls).toEqual([]);
  });

  it('refuses an empty name, and a size that the legs have not', async () => {
    expect(await run(['mirror', 'create', '', '--leg', '/dev/a', '/dev/b'])).toMatchObject({ code: 64 });
    expect(await machine().usual('--size', '17M')).toMatchObject({
      code: 64,
      error: expect.stringContaining('smallest leg'),
    });
  });
});

it('a clustered mirror has the same uuid on all nodes, another name another one', async () => {
  const uuidOf = async (name: string, ...flags: string[]) => {
    const legs = ['--leg', '/dev/a', '/dev/b', '--dry-run', '--size', '16M'];
    const { out } = await run(['mirror', 'create', name, ...legs, ...flags]);
    return / userspace \d+ (\S+) /.exec(out)?.[1] ?? expect.unreachable();
  };
  const uuid = await uuidOf('m', '--clustered');
  expect(uuid).toMatch(/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/);
  expect(await uuidOf('m', '--clustered')).toBe(uuid);
  expect(await uuidOf('n', '--clustered')).not.toBe(uuid);
  expect(await uuidOf('m')).not.toBe(await uuidOf('m'));
});

describe('a refusal by the daemon', () => {
  /** `mirror create` fails at a daemon whose status has this besides. */
  const failed = async (more: (now: number) => object): Promise<string> => {
    const socket = path.join(scratch(), 'c.sock');
    const methods = { status: () => ({ ...daemonStatus([]), ...more(Date.now()) }) };
    const server = new ControlServer({ path: socket, methods, logger: pino({ level: 'silent' }) });
    await server.listen();
    onTestFinished(() => server.close());
    const args = ['mirror', 'create', 'm', '--leg', '/dev/a', '/dev/b', '--size', '16M', '--uuid', 'U'];
    const { dmsetup } = fakeDmsetup({});
    const { code, error } = await run(['--control-socket', socket, ...args], { dmsetup });
    expect(code).toBe(71);
    return error;
  };
  const refusal = (time: number, uuid: string, message: string) => ({
    ...{ time: new Date(time).toISOString(), uuid, message },
    ...{ arguments: '32768 core 1024', errno: 22 },
  });

  it('is printed by the command that met it, and no other one', async () => {
    const error = await failed((now) => ({
      refusals: [
        refusal(now - 3_600_000, 'U', 'an old one'),
        refusal(now, 'U', 'the log device is too small'),
        refusal(now, 'V', "another log's"),
      ],
    }));
    expect(error).toContain('refused the log: the log device is too small');
    expect(error).not.toMatch(/an old one|another log's/);
  });

  it('is printed by refresh, too', async () => {
    const socket = path.join(scratch(), 'c.sock');
    const status = () => ({
      ...daemonStatus([logStatus('U')]),
      refusals: [refusal(Date.now(), 'U', 'the log device is too small')],
    });
    const server = new ControlServer({
      path: socket,
      methods: { status },
      logger: pino({ level: 'silent' }),
    });
    await server.listen();
    onTestFinished(() => server.close());
    const { dmsetup } = fakeDmsetup({
      table: 'm: 0 8 mirror userspace 3 U core 2 2 8:0 0 8:16 0 1 handle_errors',
      info: 'L--w',
    });
    const { code, error } = await run(['--control-socket', socket, 'refresh', 'U'], { dmsetup });
    expect({ code, error }).toEqual({
      code: 71,
      error: expect.stringMatching(
        /m \(U\) was not reloaded: .*\n.*refused the log: the log device is too small/,
      ),
    });
  });

  it.each([
    ['an older daemon', () => ({})],
    ['a daemon that refused nothing', () => ({ refusals: [] })],
  ])('is not invented: %s', async (_, more) => {
    expect(await failed(more)).toMatch(/; the kernel's log \(dmesg\) and the daemon's say why\n$/);
  });

  it('is not the reason where the name is taken', async () => {
    const args = ['mirror', 'create', 'm', '--leg', '/dev/a', '/dev/b', '--size', '16M'];
    const dmsetup = () => Promise.reject(new Error('create ioctl on m failed: Device or resource busy'));
    const { error } = await run(['--runtime-dir', scratch(), ...args], { dmsetup });
    expect(error).toContain('a device with this name already exists');
  });

  it('cannot be where there is no daemon, which is said', async () => {
    const args = ['--control-socket', '/nonexistent/s', 'mirror', 'create', 'm', '--leg', '/dev/a', '/dev/b'];
    const { error } = await run([...args, '--size', '16M'], { dmsetup: fakeDmsetup({}).dmsetup });
    expect(error).toContain('no log daemon is running at /nonexistent/s: start singled or clusterd');
  });
});
