import { describe, expect, it } from 'vitest';
import { formatMirrorLine, parseMirrorLine, parseMirrorStatus } from '../src/index.js';
import { mangledName, parseDependencies, parseDevices } from '../src/lines.js';
import { logArguments, logDeviceOf, withLegFirst } from '../src/mirror-line.js';

describe('a list of devices', () => {
  it('has all lines of each, under names as they are, and nothing of devices without a table', () => {
    const text =
      'my mirror: 0 8 mirror userspace 3 U core 2  2 8:0 0 8:16 0\na:b: 0 8 linear 8:0 0\nempty: \nmy mirror: 8 8 linear 8:0 8\n';
    expect(parseDevices(text)).toEqual([
      {
        name: 'my mirror',
        lines: ['0 8 mirror userspace 3 U core 2 2 8:0 0 8:16 0', '8 8 linear 8:0 8'],
      },
      { name: 'a:b', lines: ['0 8 linear 8:0 0'] },
    ]);
    expect(parseDevices('No devices found\n')).toEqual([]);
  });

  it('tells what a table holds open', () => {
    expect(parseDependencies('3 dependencies\t: (254, 3) (8, 16) (8, 0)\n')).toEqual([
      '254:3',
      '8:16',
      '8:0',
    ]);
    expect(parseDependencies('0 dependencies\t:\n')).toEqual([]);
  });
});

it.each([
  ['m', 'm'],
  ['my mirror', 'my\\x20mirror'],
  ['my\\x20mirror', 'my\\x20mirror'],
  ['vg-lv_1+x:y=z@.#', 'vg-lv_1+x:y=z@.#'],
  ['ü', '\\xc3\\xbc'],
])('the device %j is %s to the kernel', (typed, mangled) => expect(mangledName(typed)).toBe(mangled));

describe('the line of a mirror', () => {
  it('may get another leg to the front, with its offset', () => {
    const line = '0 8 mirror core 1 2 3 8:0 0 8:16 16 8:32 32 1 handle_errors';
    expect(withLegFirst(line, 1)).toBe('0 8 mirror core 1 2 3 8:16 16 8:0 0 8:32 32 1 handle_errors');
    expect(withLegFirst(line, 0)).toBe(line);
    expect(withLegFirst('0 8 linear 8:0 0', 1)).toBe('0 8 linear 8:0 0');
  });

  it('has the text that the kernel sends to the daemon', () => {
    const line = '0 32768 mirror userspace 5 U integrated_flush disk 8:32 1024 2 8:0 0 8:16 0';
    expect(logArguments(parseMirrorLine(line) ?? expect.unreachable())).toBe('32768 disk 8:32 1024');
  });

  it.each([
    '0 32768 mirror disk 3 8:32 1024 sync 2 8:0 0 8:16 0 1 handle_errors',
    '0 32768 mirror core 1 1024 3 8:0 0 8:16 0 8:32 0',
    '0 32768 mirror userspace 5 U integrated_flush disk 8:32 1024 2 8:0 0 8:16 0 1 handle_errors',
  ])('keeps every word: %s', (line) => {
    const mirror = parseMirrorLine(line);
    expect(formatMirrorLine(mirror ?? expect.unreachable())).toBe(line);
  });

  it.each(['0 8 linear 8:0 0', '', '0 8 mirror core', '0 8 mirror core 0 2 8:0 0 8:16 0'])(
    'is not %j',
    (line) => expect(parseMirrorLine(line)).toBeNull(),
  );

  it('names the log device of the types that have one', () => {
    const device = (log: string) => {
      const mirror = parseMirrorLine(`0 8 mirror ${log} 2 8:0 0 8:16 0`);
      return logDeviceOf((mirror ?? expect.unreachable()).log);
    };
    expect(device('disk 2 8:32 1024')).toBe('8:32');
    expect(device('userspace 4 U clustered_disk /dev/x 1024')).toBe('/dev/x');
    expect(device('userspace 3 U core 1024')).toBeNull();
    expect(device('userspace 4 U audit /var/log/x 1024')).toBeNull();
  });
});

describe('the status of a mirror', () => {
  it('has a letter for each leg, and what the log says', () => {
    expect(parseMirrorStatus('0 32768 mirror 2 98:0 98:16 31/32 1 AF 3 disk 98:32 A\n')).toEqual({
      start: '0',
      lengthSectors: '32768',
      inSync: 31,
      regions: 32,
      legs: [
        { device: '98:0', health: 'A' },
        { device: '98:16', health: 'F' },
      ],
      log: { type: 'disk', device: '98:32', health: 'A' },
    });
  });

  it.each([
    ['1 core', { type: 'core', device: null, health: null }],
    ['userspace 1 COM_FAILURE', { type: 'COM_FAILURE', device: null, health: null }],
  ])('of a log that says %j', (log, expected) => {
    expect(parseMirrorStatus(`0 8 mirror 3 8:0 8:16 8:32 0/4 1 ADR ${log}`)?.log).toEqual(expected);
  });

  it.each([
    '0 8 linear',
    '',
    '0 8 mirror',
    '0 8 mirror 2 8:0 8:16 x 1 AA 1 core',
    '0 8 mirror 2 8:0 8:16 1/1 1 A',
  ])('is not %j', (line) => expect(parseMirrorStatus(line)).toBeNull());
});
