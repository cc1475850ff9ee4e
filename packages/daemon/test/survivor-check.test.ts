import type { DiskLog, RecordedLegs } from '@dmlog/log';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { STATUS_MS_MAX } from '../src/leg-health/end-check.js';
import { SurvivorCheck } from '../src/local-failover/survivor-check.js';
import { leg, lostWrites, Machine } from './helpers/mirror-machine.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

interface Ending {
  /** Default: the device is being removed, and shows no table. */
  readonly ask?: Machine['run'];
  readonly before?: 'giveUp' | 'loseHotLetters';
  /** The place of the leg that fails its flush. Default: 0. */
  readonly failing?: number;
  readonly disk?: DiskLog;
}

/** Ends a table in which a leg fails its flush. Returns whether each leg is complete on record afterwards. */
async function endTable({ ask = async () => '', before, failing = 0, disk }: Ending): Promise<boolean[]> {
  let legs: RecordedLegs = { devices: [leg(0), leg(1)], inTable: 2, boot: null };
  const failed: string[] = [];
  const check = new SurvivorCheck({
    uuid: 'LVM-m',
    disk: disk ?? null,
    legs: () => legs,
    probe: {
      ask,
      flush: async ([one]) => (one === legs.devices[failing] ? Promise.reject(lostWrites()) : undefined),
    },
    isLabelled: false,
    record: async (next) => {
      legs = next;
      return true;
    },
    checkHotWrites: () => undefined,
    failedLegs: () => failed,
    recordUnflushed: (number) => void failed.push(number),
    mayLackLetters: () => false,
    isChecked: () => true,
    flushesEnded: () => null,
    reply: (seq, port) => void check.defers(seq, port),
    whenServed: (run) => run(),
  });
  if (before !== undefined) check[before]();
  check.defers(1, 0);
  // Not all timers: test files share a process, and a poll of another file may go on under this clock.
  await vi.advanceTimersByTimeAsync(2 * STATUS_MS_MAX);
  return legs.devices.map(({ staleSince }) => staleSince === null);
}

it.each<[string, Ending]>([
  ['the device is being removed', {}],
  ['the letters of hot writes are gone', { before: 'loseHotLetters' }],
  ['dmsetup fails', { ask: () => Promise.reject(new Error('no memory')) }],
  ['dmsetup hangs', { ask: () => new Promise(() => {}) }],
])('a first leg that fails the last flush becomes stale if %s', async (_, ending) => {
  expect(await endTable(ending)).toEqual([false, true]);
});

it('that leg stays the source if the kernel may have written it alone', async () => {
  expect(await endTable({ before: 'giveUp' })).toEqual([true, true]);
});

it('a second leg that fails the flush of a removal becomes stale, although the letters of hot writes are gone', async () => {
  const disk = { parameters: {}, distrust: () => {}, withdrawSurvivors: () => {} } as unknown as DiskLog;
  expect(await endTable({ before: 'loseHotLetters', failing: 1, disk })).toEqual([true, false]);
});

it.each([
  ['a leg that works again replaces a first leg that still fails', 0, [false, true]],
  ['a first leg that works again stays the source', 1, [true, true]],
])('after all legs have failed, %s', async (_, failing, complete) => {
  const machine = new Machine();
  machine.letters = 'DD';
  expect(await endTable({ ask: machine.run, failing })).toEqual(complete);
});
