import type { LogEvent, LogStatus } from '@dmlog/control';
import { EventWatch } from '@dmlog/control/internal';
import { describe, expect, it } from 'vitest';
import { CLUSTER, LOG, STATUS } from './helpers/status.js';

/** What a watcher hears of logs that looked so, one after the other. */
function heard(...looks: Partial<LogStatus>[]): string[] {
  const events: LogEvent[] = [];
  let log = LOG;
  const watch = new EventWatch(
    () => ({ ...STATUS, logs: [log] }),
    (event) => events.push(event),
  );
  for (const look of looks) {
    log = { ...LOG, ...look };
    watch.look();
  }
  return events.map(({ event, message }) => `${event}: ${message}`);
}

describe('a watcher hears', () => {
  it.each([
    ['reconnected', {}, /^out-of-sync: the daemon has lost the state of this log.*refresh m$/],
    [
      'first-leg',
      { notBelieved: 'the first leg is empty' },
      /^out-of-sync: the first leg is empty: nothing is copied/,
    ],
    [
      null,
      { notBelieved: 'a leg is another device' },
      /^out-of-sync: a leg is another device: .*copied to the others$/,
    ],
  ])(
    'that a table is needed, or that the log was not believed (%s): at once, and once',
    (needsTable, more, event) => {
      const now = { needsTable, ...more };
      expect(heard(now, now)).toEqual([expect.stringMatching(/^present/), expect.stringMatching(event)]);
      expect(heard({}, now, now)).toEqual([expect.stringMatching(/^present/), expect.stringMatching(event)]);
    },
  );

  it('of a leg that is back, also if it saw the table before its RESUME', () => {
    const legs = [{ name: 'sdb', deviceNumber: null, state: 'copying', staleSince: null } as const];
    const events = heard({ state: 'constructed' }, { legs }, { legs });
    expect(events.filter((event) => event.startsWith('leg-returned: sdb'))).toHaveLength(1);
  });

  it('of a log in memory, and what that means for a power cut', () => {
    const now = { logDevice: null, failedLog: { device: 'sdc', since: '2026-01-31T12:00:00.000Z' } };
    expect(heard(now, now).slice(1)).toEqual([
      expect.stringMatching(/^log-device-missing: .*sdc since.*power cut/),
    ]);
  });

  it('that a cluster goes on without its log device, or why it holds writes', () => {
    const failing = (state: 'agreeing' | 'memory' | 'held'): Partial<LogStatus> => ({
      deviceStatus: 'D',
      cluster: { ...CLUSTER, logOutage: { state, why: 'node 3 is off' } },
    });
    const well = { cluster: CLUSTER };
    expect(heard(well, failing('agreeing'), failing('memory'), well).slice(1)).toEqual([
      expect.stringMatching(/^log-device-missing: .*power cut/),
      expect.stringMatching(/^log-device-returned/),
    ]);
    expect(heard(well, failing('held')).at(-1)).toMatch(/^writes-held: .*node 3 is off/);
  });

  it('of a leg that may have lost writes', () => {
    expect(heard({}, { needsTable: 'lost-writes', legFlushFailures: 1 })).toEqual([
      expect.stringMatching(/^present/),
      expect.stringMatching(/^leg-failed: a leg failed a flush and may have lost writes.*refresh m$/),
    ]);
  });
});
