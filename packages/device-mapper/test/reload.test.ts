import { describe, expect, it } from 'vitest';
import { completeLegsFirst, readDevice, readMirrors, reloadMirrors } from '../src/index.js';
import { mirrorsOf, reloadTable } from '../src/reload.js';
import { DeviceMapper } from './device-mapper.js';

const LEGS = '2 8:0 0 8:16 0 1 handle_errors';
const mirror = (start: number, uuid: string, log = 'core 1024') =>
  `${start} 8192 mirror userspace ${1 + log.split(' ').length} ${uuid} ${log} ${LEGS}`;
const linear = (start: number) => `${start} 8192 linear 8:48 0`;

describe('a device is loaded again as it is', () => {
  it.each([
    ['with a segment behind the mirror', [mirror(0, 'U'), linear(8192)]],
    ['with a segment before the mirror', [linear(0), mirror(8192, 'U')]],
    ['with two mirrors of one log type', [mirror(0, 'U'), mirror(8192, 'V')]],
    ['with two mirrors that share a uuid', [mirror(0, 'U'), mirror(8192, 'U')]],
  ])('%s: all lines, once', async (_, lines) => {
    const dm = new DeviceMapper({ m: { lines }, other: { lines: [mirror(0, 'W')] } });
    expect(await reloadMirrors(dm.run, 'U')).toMatchObject([{ name: 'm', outcome: 'reloaded' }]);
    expect(dm.device('m')).toEqual({ lines, readOnly: false });
    expect(dm.changes).toEqual(['load m', 'resume --noflush m']);
  });

  it('read-only', async () => {
    const dm = new DeviceMapper({ m: { lines: [mirror(0, 'U')], attributes: 'L--r' } });
    await reloadMirrors(dm.run, 'U');
    expect(dm.device('m').readOnly).toBe(true);
  });

  it('without "sync" and "nosync", in logs of the kernel, too', async () => {
    const kernels = `8192 8192 mirror core 2 1024 nosync ${LEGS}`;
    const dm = new DeviceMapper({ m: { lines: [mirror(0, 'nosync', 'core 1024 nosync'), kernels] } });
    await reloadMirrors(dm.run, 'nosync');
    expect(dm.device('m').lines).toEqual([mirror(0, 'nosync'), kernels.replace('2 1024 nosync', '1 1024')]);
  });

  it('each of several devices of one log, with a table that it got meanwhile', async () => {
    const dm = new DeviceMapper({ a: { lines: [mirror(0, 'U')] }, b: { lines: [mirror(0, 'U')] } });
    const grown = [mirror(0, 'U'), linear(8192)];
    dm.onResume = () => dm.replace('b', grown);
    expect(await reloadMirrors(dm.run, 'U')).toHaveLength(2);
    expect(dm.device('b').lines).toEqual(grown);
  });
});

it('a device with several logs that are named is loaded once', async () => {
  const dm = new DeviceMapper({ m: { lines: [mirror(0, 'U'), mirror(8192, 'V')] } });
  const [done, ...more] = await reloadMirrors(dm.run, ['U', 'V']);
  expect({ done, more }).toEqual({ done: { name: 'm', uuids: ['U', 'V'], outcome: 'reloaded' }, more: [] });
  expect(dm.changes).toHaveLength(2);
});

describe('the log device', () => {
  const typed = mirror(0, 'U', 'disk /dev/mapper/thelog 1024');

  it.each(['disk', 'clustered-disk', 'clustered_disk'])('of a %s log is the one in use', async (type) => {
    const lines = [typed.replace(' disk', ` ${type}`)];
    const dm = new DeviceMapper({ m: { lines, held: ['8:0', '8:16', '254:3'] } });
    await reloadMirrors(dm.run, 'U');
    expect(dm.device('m').lines).toEqual([mirror(0, 'U', `${type} 254:3 1024`)]);
  });

  it('is told by the status where several devices may be it', async () => {
    const lines = [typed, mirror(8192, 'V', 'disk /dev/other 1024')];
    const status = (log: string) => `0 8192 mirror 2 8:0 8:16 8/8 1 AA 3 disk ${log} A`;
    const held = ['8:0', '8:16', '254:3', '254:4'];
    const dm = new DeviceMapper({ m: { lines, held, status: [status('254:4'), status('254:3')] } });
    await reloadMirrors(dm.run, 'U');
    expect(dm.device('m').lines).toEqual([
      mirror(0, 'U', 'disk 254:4 1024'),
      mirror(8192, 'V', 'disk 254:3 1024'),
    ]);
  });

  it('that nobody knows keeps the device as it is, and no other one', async () => {
    const held = ['8:0', '8:16', '254:3', '254:4'];
    const lines = [typed, linear(8192)];
    const status = ['0 8192 mirror 2 8:0 8:16 8/8 1 AA userspace 1 COM_FAILURE', ''];
    const dm = new DeviceMapper({ m: { lines, held, status }, n: { lines: [mirror(0, 'U')] } });
    const [m, n] = await reloadMirrors(dm.run, 'U');
    expect(m).toMatchObject({ name: 'm', outcome: 'failed' });
    expect(m?.error?.message).toContain('which device is the log /dev/mapper/thelog of m');
    expect(n).toMatchObject({ name: 'n', outcome: 'reloaded' });
    expect(dm.changes).toEqual(['load n', 'resume --noflush n']);
  });
});

describe('a device on which somebody else is at work', () => {
  it.each([
    ['is suspended', { attributes: 'L-sw' }],
    ['has another table waiting', { attributes: 'LI-w', inactive: [linear(0)] }],
    [
      'has a table waiting that says "nosync"',
      { attributes: 'LI-w', inactive: [mirror(0, 'U', 'core 1024 nosync')] },
    ],
  ])('is left alone: it %s', async (_, state) => {
    const dm = new DeviceMapper({ m: { lines: [mirror(0, 'U')], ...state } });
    expect(await reloadMirrors(dm.run, 'U')).toMatchObject([{ name: 'm', outcome: 'at-work' }]);
    expect(dm.changes).toEqual([]);
  });

  it.each([
    ['disk', 'reloaded'],
    ['clustered-disk', 'at-work'],
  ])('is told from a labelled mirror whose change of legs broke off: %s, %s', async (type, outcome) => {
    const lines = [mirror(0, 'U', `${type} 254:3 1024 labelled`)];
    const inactive = [mirror(0, 'U', `${type} 254:3 1024 labelled sync`).replace('8:16', '8:32')];
    const dm = new DeviceMapper({ m: { lines, inactive, attributes: 'LI-w' } });
    expect(await reloadMirrors(dm.run, 'U')).toMatchObject([{ name: 'm', outcome }]);
    expect(dm.device('m').lines).toEqual(lines);
  });

  it('is told from one whose command died between its two steps, by name or number of the log', async () => {
    const held = ['8:0', '8:16', '254:3'];
    for (const device of ['/dev/thelog', '254:3']) {
      const lines = [mirror(0, 'U', 'disk /dev/thelog 1024'), linear(8192)];
      const inactive = [mirror(0, 'U', `disk ${device} 1024`), linear(8192)];
      const dm = new DeviceMapper({ m: { lines, held, inactive, attributes: 'LI-w' } });
      expect(await reloadMirrors(dm.run, 'U')).toMatchObject([{ name: 'm', outcome: 'reloaded' }]);
      expect(dm.device('m').lines[0]).toContain('disk 254:3 1024');
    }
  });
});

it('a device with a segment whose key is not shown is refused', async () => {
  const dm = new DeviceMapper({ m: { lines: [mirror(0, 'U'), '8192 8192 crypt aes 000000 0 8:48 0'] } });
  await expect(readDevice(dm.run, 'm')).rejects.toMatchObject({ code: 'ERR_TABLE' });
});

describe('with the lines of its mirrors alone', () => {
  it('a device is still loaded whole', async () => {
    const lines = [linear(0), mirror(8192, 'U', 'core 1024 nosync')];
    const dm = new DeviceMapper({ m: { lines } });
    const [found] = mirrorsOf('U', `m: ${lines[1]}\n`);
    expect(await reloadTable(dm.run, found ?? expect.unreachable())).toBe(true);
    expect(dm.device('m').lines).toEqual([linear(0), mirror(8192, 'U')]);
  });

  it('a table that is not its own is loaded as it was given', async () => {
    const dm = new DeviceMapper({ m: { lines: [mirror(0, 'U')] } });
    const table = mirror(0, 'U', 'core 2048');
    expect(await reloadTable(dm.run, { name: 'm', table })).toBe(true);
    expect(dm.device('m').lines).toEqual([table]);
  });
});

it('mirrors are read with the state of their legs, each line with its own', async () => {
  const status = (start: number, letters: string) =>
    `${start} 8192 mirror 2 8:0 8:16 8/8 1 ${letters} 1 core`;
  const dm = new DeviceMapper({
    m: { lines: [linear(0), mirror(8192, 'U')], status: ['0 8192 linear', status(8192, 'AD')] },
    n: { lines: [mirror(0, 'V')], status: [] },
  });
  const found = (await readMirrors(dm.run)).map(({ name, line, status: its }) => [
    name,
    line.log.uuid,
    its?.legs.map(({ health }) => health).join('') ?? null,
  ]);
  expect(found).toEqual([
    ['m', 'U', 'AD'],
    ['n', 'V', null],
  ]);
});

it.each(['Device does not exist.', 'device-mapper: table ioctl on x  failed: No such device or address'])(
  'mirrors are read although other devices are removed meanwhile: %s',
  async (said) => {
    const dm = new DeviceMapper({ m: { lines: [mirror(0, 'U')], status: [] } });
    let calls = 0;
    const gone = () => Promise.reject(new Error(`dmsetup: ${said}`));
    expect(await readMirrors((args) => (calls++ % 2 === 0 ? gone() : dm.run(args)))).toHaveLength(1);
    await expect(readMirrors(gone)).rejects.toThrow(said);
  },
);

describe('a mirror that goes on without a leg that failed writes', () => {
  const line = (type: string) => `0 8192 mirror userspace 3 U ${type} 1024 2 8:0 0 8:16 0`;
  const status = ['0 8192 mirror 2 8:0 8:16 7/8 1 DA 1 core'];

  it.each([
    ['is copied from another one', 'core', '2 8:16 0 8:0 0'],
    ['keeps the order that it has on all nodes', 'clustered-core', '2 8:0 0 8:16 0'],
  ])('%s', async (_, type, legs) => {
    const dm = new DeviceMapper({ m: { lines: [line(type)], status } });
    await reloadMirrors(dm.run, 'U', (lines, name) => completeLegsFirst(dm.run, name, lines));
    expect(dm.device('m').lines).toEqual([line(type).replace('2 8:0 0 8:16 0', legs)]);
  });

  it('is never copied from its stand-in', async () => {
    const lines = [line('core')];
    const run = async (args: readonly string[]): Promise<string> =>
      args.at(-1) === 'm-missing' ? '8:16\n' : status.join();
    expect(await completeLegsFirst(run, 'm-dmlog-writes', lines)).toEqual(lines);
  });

  it.each([
    ['DRA', 7, '8:32'],
    ['DRD', 7, '8:16'],
    ['DSR', 7, '8:32'],
    ['DSD', 7, '8:0'],
    ['RAA', 7, '8:0'],
    ['RRA', 8, '8:32'],
    ['RRD', 8, '8:0'],
  ])('with the letters %s and %i of 8 regions in sync is copied from %s', async (letters, inSync, source) => {
    const lines = [line('core').replace('2 8:0 0 8:16 0', '3 8:0 0 8:16 0 8:32 0')];
    const status = [`0 8192 mirror 3 8:0 8:16 8:32 ${inSync}/8 1 ${letters} 1 core`];
    const [ordered] = await completeLegsFirst(new DeviceMapper({ m: { lines, status } }).run, 'm', lines);
    expect(ordered).toContain(` 1024 3 ${source} 0 `);
  });
});
