import { describe, expect, it } from 'vitest';
import type { InspectedDevice } from '../src/devices/mapper-control.js';
import { CLOSED, demotedIn, nextStep, wantedPath } from '../src/read-path/plan.js';
import type { ReadVerdict } from '../src/requests/served.js';

const device = (line: string, more: Partial<InspectedDevice> = {}): InspectedDevice => ({
  ...{ name: 'm', events: 0, deviceNumber: '254:1', readOnly: false, isSuspended: false },
  lines: [line],
  ...more,
});
const WRITES = device(
  '0 6000 mirror userspace 5 U disk 8:48 1024 direct_reads 3 8:0 0 8:16 64 8:32 0 1 handle_errors',
);
const [A, B, C] = [
  { name: 'a', deviceNumber: '8:0', offsetSectors: 0 },
  { name: 'b', deviceNumber: '8:16', offsetSectors: 64 },
  { name: 'c', deviceNumber: '8:32', offsetSectors: 0 },
];
const legs = (...complete: (typeof A)[]): ReadVerdict => ({ kind: 'legs', legs: complete });
const BOTH = '0 6000 mirror core 2 4096 nosync 2 8:0 0 8:16 64 1 handle_errors';
const SWAPPED = '0 6000 mirror core 2 4096 nosync 2 8:16 64 8:0 0 1 handle_errors';
const INDIRECT = '0 6000 linear 254:1 0';

describe('the table for reads', () => {
  it.each<[string, ReadVerdict[], string[], string]>([
    ['has the complete legs', [legs(A, B)], [], BOTH],
    ['is linear for one', [legs(A)], [], '0 6000 linear 8:0 0'],
    ['has a leg last that has failed a read', [legs(A, B)], ['8:0'], SWAPPED],
    ['has the leg last that has failed last', [legs(A, B)], ['8:16', '8:0'], SWAPPED],
    ['takes legs by their places', [{ kind: 'places', places: [0, 1] }], [], BOTH],
    ['is the mirror for places of another table', [{ kind: 'places', places: [3] }], [], INDIRECT],
    ['is the mirror if the log is unsure', [{ kind: 'unsure', why: '' }], [], INDIRECT],
    ["is the mirror without the table's first leg", [legs(B, C)], [], INDIRECT],
    ['is the mirror for a leg of another table', [legs(A, { ...B, offsetSectors: 0 })], [], INDIRECT],
    ['is the mirror while two logs seem live', [legs(A, B), legs(A)], [], INDIRECT],
  ])('%s', (_, verdicts, demoted, line) => {
    expect(wantedPath(verdicts, WRITES, demoted)).toMatchObject({ line });
  });

  it('is none without a live log, during a halt, or without the mirror', () => {
    expect(wantedPath([], WRITES, [])).toBe(CLOSED);
    expect(wantedPath([{ kind: 'halted' }], WRITES, [])).toBe(CLOSED);
    expect(wantedPath([legs(A)], null, [])).toBe(CLOSED);
  });

  it('tells the next daemon which legs were under repair', () => {
    expect(demotedIn(device(SWAPPED), [A, B])).toEqual(['8:0']);
    expect(demotedIn(device(BOTH), [A, B])).toEqual([]);
  });
});

describe('the next step', () => {
  const direct = wantedPath([legs(A, B)], WRITES, []);
  it.each([
    ['closes a direct path', device(BOTH), CLOSED, 'suspend'],
    ['leaves an indirect path open', device(INDIRECT), CLOSED, null],
    [
      'closes an indirect path to a stale leg',
      device(INDIRECT),
      wantedPath([{ kind: 'stale' }], WRITES, []),
      'suspend',
    ],
    ['suspends an indirect path before it gets legs', device(INDIRECT), direct, 'suspend'],
    ['gives a suspended device its table', device(BOTH, { isSuspended: true }), direct, 'reload'],
    ['changes legs in one step', device(SWAPPED), direct, 'reload'],
    ['leaves the right table', device(BOTH), direct, null],
    ['waits for a device that is not made yet', null, direct, null],
  ])('%s', (_, reads, wanted, step) => {
    expect(nextStep(reads, WRITES, wanted)).toBe(step);
  });
});
