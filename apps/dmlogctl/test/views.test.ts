import type { LogStatus } from '@dmlog/control';
import { describe, expect, it } from 'vitest';
import { formatStatusTable } from '../src/views/status-table.js';
import { frame } from '../src/views/top-frame.js';
import type { Sample } from '../src/views/top-logs.js';
import { CLUSTER, DEGRADED, daemonStatus, logStatus } from './helpers/status.js';

const look = (parts: Partial<Sample> = {}): Sample => ({
  status: daemonStatus([]),
  mirrors: [],
  requests: { boundsSeconds: [1e-3, 1], types: [] },
  regions: null,
  atMs: 0,
  ...parts,
});

const VIEW = { selected: 0, paused: false };
/** Nothing has happened. */
const still = (now: Sample) => ({ now, before: now, earlier: now });

/** The cells of a line, shown in reverse or not. */
const columnsOf = (line = ''): string[] =>
  line.replace('\x1b[7m', '').replace('\x1b[0m', '').trim().split(/ {2,}/);

describe('a clustered log', () => {
  const status = daemonStatus([logStatus('u-1', { type: 'clustered-disk', cluster: CLUSTER })]);

  it('is shown with the regions that each node has marked, and recovers, by status', () => {
    const [, titles, row] = formatStatusTable('clusterd', status, new Map()).split('\n');
    expect(columnsOf(titles).slice(-2)).toEqual(['MARKED BY', 'RECOVERED BY']);
    expect(columnsOf(row).slice(-2)).toEqual(['1:0-3,7,… 2:9', '2:12-14']);
  });

  it('is shown so by top', () => {
    const now = look({ status });
    const lines = frame('clusterd', still(now), VIEW, { columns: 200, rows: 30 });
    const row = lines.find((line) => line.includes('u-1'));
    expect(columnsOf(row).slice(-2)).toEqual(['2:12-14', '1:0-3,7,… 2:9']);
  });
});

describe('latencies in top', () => {
  const FLUSHES = { type: 'FLUSH', requests: 0, errors: 0, timed: 0, timedSeconds: 0 };
  const counted = (...buckets: number[]): Sample =>
    look({ requests: { boundsSeconds: [1e-3, 1], types: [{ ...FLUSHES, buckets }] } });
  const shown = (earlier: Sample, now: Sample) => {
    const lines = frame('singled', { now, before: earlier, earlier }, VIEW, { columns: 200, rows: 30 });
    return columnsOf(lines.find((line) => line.startsWith('FLUSH'))).slice(-2);
  };

  it('are those since an earlier look, whatever the daemon has counted before', () => {
    expect(shown(counted(1_000_000, 0, 0), counted(1_000_001, 4, 0))).toEqual(['≤ 1.0 s', '≤ 1.0 s']);
    expect(shown(counted(5, 0, 0), counted(5, 0, 0))).toEqual(['-', '-']);
    // Another daemon has taken its place.
    expect(shown(counted(1_000_000, 0, 0), counted(9, 0, 0))).toEqual(['≤ 1.0 ms', '≤ 1.0 ms']);
  });
});

describe('many logs in top', () => {
  const MAP = { uuid: 'u', luid: '0x0', regionCount: 4, recovering: null, from: 0, to: 4, regionsPerCell: 1 };
  const now = look({
    status: daemonStatus(Array.from({ length: 500 }, (_, i) => logStatus(`log-${i}`))),
    requests: {
      boundsSeconds: [1],
      types: Array.from({ length: 17 }, (_, i) => ({
        ...{ type: `TYPE_${i}`, requests: i, errors: 0, timed: 0, timedSeconds: 0, buckets: [0, 0] },
      })),
    },
    regions: { ...MAP, inSync: [1, 1, 1, 1], clean: [1, 1, 1, 1] },
  });
  const shown = (selected: number, rows: number) => {
    const lines = frame('singled', still(now), { selected, paused: false }, { columns: 100, rows });
    const text = lines.join('\n');
    return {
      lines: lines.length,
      logs: [...text.matchAll(/log-(\d+)/g)].map(([, log]) => Number(log)),
      chosen: /\[7mlog-(\d+)/.exec(text)?.[1],
      types: [...text.matchAll(/TYPE_(\d+)/g)].map(([, type]) => Number(type)),
      hasMap: text.includes('4 regions, 1 each'),
      head: lines[0],
    };
  };

  it('leave room for requests and the map, and the chosen one is among those that are seen', () => {
    const middle = shown(250, 40);
    expect(middle).toMatchObject({ lines: 40, chosen: '250', hasMap: true });
    expect(middle.types).toHaveLength(17);
    expect(middle.head).toContain(`500 logs, ${(middle.logs[0] as number) + 1} to `);
    expect(shown(0, 40)).toMatchObject({ chosen: '0', hasMap: true });
    expect(shown(499, 40)).toMatchObject({ chosen: '499', hasMap: true });
    // Gone since it was chosen.
    expect(shown(1000, 40)).toMatchObject({ chosen: '499' });
  });

  it('are seen on a small terminal, with the requests that were asked most', () => {
    const { types, logs, ...rest } = shown(250, 20);
    expect(rest).toMatchObject({ lines: 20, chosen: '250', hasMap: true });
    expect(logs).toEqual([249, 250, 251]);
    expect(types).toEqual([9, 10, 11, 12, 13, 14, 15, 16]);
    for (let rows = 5; rows < 20; rows++)
      expect(shown(77, rows)).toMatchObject({ chosen: '77', lines: rows });
  });
});

it.each([
  [
    'missing',
    /has been running without sdb since 2026-01-31 12:00 UTC: up to 2 MiB will have to be resynced\n.*leg replace m/,
  ],
  [
    'copying',
    /is rebuilding sdb \(stale since 2026-01-31 12:00 UTC\): 2 MiB left to copy\n.*dmlogctl wait m/,
  ],
] as const)('top says which leg is %s, since when, what it lacks and what to do', (state, words) => {
  const legs = [{ name: 'sdb', deviceNumber: '8:16', state, staleSince: '2026-01-31T12:00:00.000Z' }];
  const log = logStatus('U', { dmName: 'm', logDevice: '8:32', dirtyCount: 4, inSyncCount: 12, legs });
  const lines = frame('singled', still(look({ status: daemonStatus([log]) })), VIEW, {
    columns: 200,
    rows: 30,
  });
  expect(lines.join('\n')).toMatch(words);
});

describe('the legs in top', () => {
  const legsOf = (parts: Partial<Sample>, rows = 40): string[][] => {
    const lines = frame('singled', still(look(parts)), VIEW, { columns: 200, rows, colours: false });
    const from = lines.findIndex((line) => line.startsWith('MIRROR'));
    return lines.slice(from + 1, lines.indexOf('', from)).map(columnsOf);
  };
  const complete = DEGRADED.legs.map((leg) => ({ ...leg, state: 'complete' as const, staleSince: null }));
  const seen = (...letters: ('A' | 'D')[]): Sample['mirrors'] => {
    const legs = letters.map((health, i) => ({ device: `8:${16 * i}`, path: `/dev/sd${'ab'[i]}`, health }));
    return [{ name: 'm', uuid: 'U', legs, holdsWrites: true, lacksLeg: false, log: null }];
  };
  const statesOf = (parts: Partial<LogStatus>, mirrors: Sample['mirrors'] = []): string[] =>
    legsOf({ status: daemonStatus([logStatus('U', parts)]), mirrors }).map((row) =>
      row.slice(1, 4).join(' '),
    );

  it('have a name, a state, what they lack, and their repaired sectors', () => {
    expect(legsOf({ status: daemonStatus([logStatus('U', DEGRADED)]) })).toEqual([
      ['m', 'sda', 'complete', 'nothing', '24', '-'],
      ['m', 'sdb', 'missing', 'up to 2 MiB', '0', '2026-01-31 12:00 UTC'],
    ]);
  });

  it('are not called complete once they have failed or gone, whatever the record says', () => {
    const failed = { legs: complete, legFailures: 1 };
    expect(statesOf(failed, seen('A', 'D'))).toEqual(['sda complete nothing', 'sdb failed -']);
    expect(statesOf(failed)).toEqual(['sda may have failed -', 'sdb may have failed -']);
    const gone = { role: 'leg', device: '8:0', name: 'sda', kind: 'gone', why: '', since: '' };
    expect(statesOf({ legs: complete, deviceFaults: [gone] })).toEqual([
      'sda gone -',
      'sdb complete nothing',
    ]);
  });

  it("are the kernel's if the log has no record of them", () => {
    expect(statesOf({}, seen('D', 'A'))).toEqual(['sda failed -', 'sdb alive -']);
  });

  it('are those of all mirrors if they fit, and else those of the chosen one', () => {
    const status = daemonStatus(['a', 'b', 'c'].map((uuid) => logStatus(uuid, { legs: complete })));
    expect(
      legsOf({ status })
        .map(([mirror]) => mirror)
        .join(''),
    ).toBe('aabbcc');
    expect(
      legsOf({ status }, 14)
        .map(([mirror]) => mirror)
        .join(''),
    ).toBe('aa');
  });
});
