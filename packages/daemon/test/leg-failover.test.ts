import { POLL_MS, sleep } from '@dmlog/base';
import { LEG_PROBE_MS } from '@dmlog/legs/internal';
import { Effects, type RecordedLeg, type RecordedLegs, readImageRecord } from '@dmlog/log';
import type { TableLock } from '@dmlog/mirrors/internal';
import { RequestType as R } from '@dmlog/protocol';
import pino from 'pino';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { firstEvents } from '../src/devices/mirror-events.js';
import { stopStart } from '../src/failover/block-stale-start.js';
import { LegFailover } from '../src/local-failover/leg-failover.js';
import { TableEvents } from '../src/local-failover/table-events.js';
import { TableFacts } from '../src/local-failover/table-facts.js';
import type { WatchedMirror } from '../src/local-failover/watched-mirror.js';
import { leg, lostWrites, Machine, mirror, noFailures } from './helpers/mirror-machine.js';
import { errnoOf, Kernel, log, MemoryDevice } from './kernel.js';

class FakeMirror implements WatchedMirror {
  readonly uuid = 'LVM-m';
  readonly sectors = 16_384;
  readonly logDevice = '254:3';
  readonly facts = new TableFacts(null);
  readonly failures = noFailures();
  isLive = true;
  isInSync = true;
  hasWaitingTable = false;
  recorded: RecordedLegs;
  constructor(devices: RecordedLeg[], inTable = devices.length) {
    this.recorded = { devices, inTable, boot: null };
  }
  async record(legs: RecordedLegs): Promise<boolean> {
    this.recorded = legs;
    return true;
  }
}

function setUp(find: () => Promise<null> | string | null = () => null, unflushable = '', lock?: TableLock) {
  const lines: string[] = [];
  const logger = pino({}, { write: (line: string) => void lines.push(JSON.parse(line).msg) });
  const machine = new Machine();
  const failing = new Set<string>();
  const failingOnce = new Set<string>();
  /** Disks that were plugged since the boot, by device number. */
  const plugged = new Map([['4008:48', leg(0, { sequence: 7 })]]);
  const failover = new LegFailover(
    machine.run,
    logger,
    {
      find: async (_leg, _boot, isLeg) => {
        const number = await find();
        return number === null || (await isLeg?.(number)) === false ? null : number;
      },
      look: async (number) => ({
        ...(plugged.get(number) ?? leg(Number(number.split(':')[1]) / 16)),
        isStandIn: false,
      }),
      fails: async ({ name }, onLostCache) => {
        if (!failingOnce.delete(name)) return failing.has(name);
        onLostCache?.();
        return true;
      },
      flush: async (legs) => {
        if (legs.some(({ name }) => name === unflushable || failingOnce.delete(name))) throw lostWrites();
      },
    },
    { lock },
  );
  return { machine, failover, lines, failing, failingOnce, plugged };
}

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

describe('a mirror whose leg dies', () => {
  it('gets a table without it, its place kept by a device that fails, and the next table when it is back', async () => {
    let there: string | null = null;
    const { machine, failover, lines } = setUp(() => there);
    machine.letters = 'DA';
    const before = new FakeMirror([leg(0), leg(1)]);
    const otherwise = vi.fn();
    failover.suspect(before);
    // Its flush fails, too.
    failover.suspect(before, otherwise);
    const alone = new FakeMirror([leg(1), leg(0, { staleSince: 1 })], 1);
    machine.onResume = () => failover.resumed(alone);
    await vi.waitFor(() => expect(machine.did).toHaveLength(4));
    expect(machine.did).toEqual([
      'create m-missing --uuid DMLOG-missing-m --table 0 16384 error',
      `load m ${mirror('2 4008:16 64 254:9 0', '')}`,
      'resume --noflush m',
      'remove --deferred m-missing',
    ]);
    expect(before.recorded.devices).toMatchObject([{ staleSince: expect.any(Number) }, leg(1)]);
    expect(lines).toEqual([expect.stringMatching(/^LEG sda IS DEAD: m goes on with sdb alone/)]);

    machine.did.length = 0;
    await vi.advanceTimersByTimeAsync(3 * LEG_PROBE_MS);
    expect(machine.did).toEqual([]);
    expect(otherwise).not.toHaveBeenCalled();
    there = '4008:48';
    await vi.advanceTimersByTimeAsync(LEG_PROBE_MS);
    expect(machine.did).toEqual([`load m ${mirror('2 4008:16 64 4008:48 0')}`, 'resume --noflush m']);
    expect(lines.at(-1)).toMatch(/^leg sda of m is back/);
  });

  it('keeps that leg while the other fails too, unseen by the kernel, and goes on when the other works', async () => {
    const { machine, failover, failing } = setUp();
    machine.letters = 'DA';
    failing.add('sdb');
    const both = new FakeMirror([leg(0), leg(1)]);
    failover.suspect(both);
    await vi.advanceTimersByTimeAsync(10_000);
    expect([machine.did, both.recorded.devices]).toEqual([[], [leg(0), leg(1)]]);
    failing.clear();
    await vi.advanceTimersByTimeAsync(10_000);
    expect(machine.did).toContain(`load m ${mirror('2 4008:16 64 254:9 0', '')}`);
  });

  it.each([
    ['the missing leg is cleared', '4008:0', ['clear m']],
    ['a new disk stays', '4008:80', []],
  ])('a table that comes late, is not resumed and has %s', async (_, number, did) => {
    const { machine, failover } = setUp();
    const alone = new FakeMirror([leg(1), leg(0, { staleSince: 1 })], 1);
    failover.resumed(alone);
    await vi.advanceTimersByTimeAsync(3 * LEG_PROBE_MS);
    machine.waiting = mirror(`2 4008:16 64 ${number} 0`);
    alone.hasWaitingTable = true;
    await vi.advanceTimersByTimeAsync(10 * LEG_PROBE_MS);
    expect(machine.did).toEqual(did);
  });

  it.each([
    ['another identity', leg(5)],
    ['the same identity', leg(0, { sequence: 8 })],
  ])('does not take back a disk of %s that gets the number of the leg before the load', async (_, other) => {
    let there: string | null = '4008:48';
    const { machine, failover, lines, plugged } = setUp(() => there);
    machine.onLoad = () => {
      plugged.set('4008:48', other);
      there = null;
    };
    failover.resumed(new FakeMirror([leg(1), leg(0, { staleSince: 1 })], 1));
    await vi.advanceTimersByTimeAsync(10 * LEG_PROBE_MS);
    expect(machine.did).toEqual([`load m ${mirror('2 4008:16 64 4008:48 0')}`, 'clear m']);
    expect(lines).toEqual([expect.stringContaining('leg sda was no longer device 4008:48')]);
  });

  it('takes no leg back while those in its table are dead', async () => {
    const { machine, failover } = setUp(() => '4008:48', 'sdb');
    failover.resumed(new FakeMirror([leg(1), leg(0, { staleSince: 1 })], 1));
    await vi.advanceTimersByTimeAsync(5 * LEG_PROBE_MS);
    expect(machine.did).toEqual([]);
  });

  it('loses no time if it dies during the search for another leg', async () => {
    const { machine, failover } = setUp(() => sleep(100).then(() => null));
    const two = new FakeMirror([leg(0), leg(1), leg(2, { staleSince: 1 })], 2);
    failover.resumed(two);
    await vi.advanceTimersByTimeAsync(LEG_PROBE_MS + 50);
    machine.letters = 'DA';
    failover.suspect(two);
    await vi.advanceTimersByTimeAsync(100);
    expect(machine.did).toContain(`load m ${mirror('2 4008:16 64 254:9 0', '')}`);
  });

  it('drops it, if it reports a lost cache only to the test before a return', async () => {
    let there: string | null = '4008:48';
    const { machine, failover, failingOnce } = setUp(() => there);
    failingOnce.add('sda');
    machine.onLoad = () => {
      there = null;
    };
    const two = new FakeMirror([leg(0), leg(1), leg(2, { staleSince: 1 })], 2);
    failover.resumed(two);
    await vi.advanceTimersByTimeAsync(3 * LEG_PROBE_MS);
    expect(machine.did.filter((line) => line.startsWith('load'))).toEqual([
      `load m ${mirror('2 4008:16 64 254:9 0', '')}`,
    ]);
  });

  it('goes on without a second leg too, if that has failed a flush of the daemon', async () => {
    const { machine, failover } = setUp();
    machine.line = mirror('3 4008:0 0 4008:16 64 4008:32 128');
    machine.letters = 'AAD';
    const three = new FakeMirror([leg(0), leg(1), leg(2)]);
    three.failures.addLostCaches(['4008:0']);
    failover.suspect(three);
    await vi.advanceTimersByTimeAsync(1000);
    expect(machine.did).toContain(`load m ${mirror('2 4008:16 64 254:9 0', '')}`);
  });

  it('remembers a cache that the survivor loses in its test', async () => {
    const { machine, failover, failingOnce } = setUp();
    machine.letters = 'DA';
    failingOnce.add('sdb');
    const tested = new FakeMirror([leg(0), leg(1)]);
    failover.suspect(tested);
    await vi.advanceTimersByTimeAsync(1000);
    expect(tested.failures.unflushed).toEqual(['4008:16']);
  });

  it('drops a leg at once, while the search for a missing one hangs', async () => {
    const { machine, failover } = setUp(() => new Promise(() => {}));
    const degraded = new FakeMirror([leg(0), leg(1), leg(2, { staleSince: 5 })], 2);
    failover.resumed(degraded);
    await vi.advanceTimersByTimeAsync(4 * LEG_PROBE_MS + 100);
    machine.letters = 'DA';
    failover.suspect(degraded);
    await vi.advanceTimersByTimeAsync(100);
    expect(machine.did).toContain('resume --noflush m');
  });

  it('is left alone where the log device does not take the record: it is tried again', async () => {
    const { machine, failover } = setUp();
    machine.letters = 'AD';
    const held = new FakeMirror([leg(0), leg(1)]);
    const record = vi.spyOn(held, 'record').mockResolvedValue(false);
    failover.suspect(held);
    await vi.advanceTimersByTimeAsync(10_000);
    expect(record.mock.calls.length).toBeGreaterThan(1);
    expect(machine.did).toEqual([]);
    record.mockRestore();
    await vi.advanceTimersByTimeAsync(10_000);
    expect(machine.did).toContain('resume --noflush m');
  });
});

it.each([
  ['releases it', 1000, 0],
  ['keeps it for ever', Number.POSITIVE_INFINITY, 1],
])(
  'a dead leg is recorded at once, and left later, where the holder of the lock %s',
  async (_, ms, warnings) => {
    const freeAt = performance.now() + ms;
    const { machine, failover, lines } = setUp(undefined, '', () =>
      performance.now() < freeAt ? null : () => {},
    );
    machine.letters = 'DA';
    const held = new FakeMirror([leg(0), leg(1)]);
    failover.suspect(held);
    await vi.advanceTimersByTimeAsync(900);
    expect([held.recorded.devices[0]?.staleSince, machine.did]).toEqual([expect.any(Number), []]);
    await vi.advanceTimersByTimeAsync(30_000);
    expect(machine.did).toContain('resume --noflush m');
    expect(lines.filter((line) => line.includes('lslocks'))).toHaveLength(warnings);
  },
);

describe('an fsync that a leg fails', () => {
  it('is noticed by its event, and the end of a resync is not taken for one', async () => {
    const watched = { isLive: true, mayKnowSync: false, failed: vi.fn() };
    const device = { name: 'm', events: 7 };
    const poll = new TableEvents(watched);
    await poll.start(async () => async () => device);
    watched.mayKnowSync = true;
    for (const failures of [0, 1]) {
      device.events++;
      await vi.advanceTimersByTimeAsync(2 * POLL_MS.progress);
      expect(watched.failed).toHaveBeenCalledTimes(failures);
    }
    poll.close();
    await vi.advanceTimersByTimeAsync(POLL_MS.progress);
    expect(vi.getTimerCount()).toBe(0);
  });

  it('is not certain where the event may be a late one of the resync', async () => {
    const device = { name: 'm', events: 7 };
    const poll = new TableEvents({ isLive: true, mayKnowSync: true, failed: () => {} });
    await poll.start(async () => async () => device);
    for (const isCertain of [false, true]) {
      device.events++;
      await poll.checkNow(200);
      expect(poll.hasFailed).toBe(isCertain);
    }
    poll.close();
  });

  it('is certain at the first event if the kernel has asked for a second sync count', async () => {
    const device = { name: 'm', events: 7 };
    const watched = { isLive: true, mayKnowSync: true, hasRecounted: false, failed: () => {} };
    const poll = new TableEvents(watched);
    await poll.start(async () => async () => device);
    watched.hasRecounted = true;
    await poll.checkNow(200);
    expect(poll.hasFailed).toBe(false);
    device.events++;
    await poll.checkNow(200);
    expect(poll.hasFailed).toBe(true);
    poll.close();
  });

  it('is known to the RESUME of a reconnect that comes during the first check', async () => {
    const device = { name: 'm', events: 7 };
    const poll = new TableEvents({ isLive: true, mayKnowSync: false, failed: () => {} });
    const seen = firstEvents(device);
    const find = async () => {
      await new Promise((resolve) => setTimeout(resolve, 50));
      return async () => ({ ...device, events: 8 });
    };
    const starts = [0, 1].map(() => poll.start(find, seen).then(() => poll.hasFailed));
    await vi.advanceTimersByTimeAsync(50);
    expect(await Promise.all(starts)).toEqual([true, true]);
    poll.close();
  });

  it('costs its leg also if the kernel reconnects while the drop waits for the table lock', async () => {
    const freeAt = performance.now() + 1500;
    const { machine, failover } = setUp(undefined, '', () => (performance.now() < freeAt ? null : () => {}));
    machine.letters = 'DA';
    const watched = new FakeMirror([leg(0), leg(1)]);
    failover.suspect(watched);
    for (let round = 0; round < 100; round++) {
      await vi.advanceTimersByTimeAsync(30);
      failover.resumed(watched);
    }
    expect(machine.did).toContain('resume --noflush m');
  });

  it('costs that leg its place, though the kernel calls it alive again', async () => {
    const { failover, lines } = setUp(undefined, 'sda');
    failover.suspect(new FakeMirror([leg(0), leg(1)]));
    await vi.waitFor(() => expect(lines).toEqual([expect.stringMatching(/^LEG sda IS DEAD: m goes on/)]));
  });
});

describe('a mirror that is resumed with a stale leg first', () => {
  beforeEach(() => void vi.useRealTimers());
  const staleFirst = (rightFirst: number | null) => ({
    reason: 'sda lacks writes',
    copies: false,
    rightFirst,
  });

  it('is removed before anybody can open it, and made again with the right one first', async () => {
    const { machine, failover, lines } = setUp();
    await failover.starts.refuse(new FakeMirror([leg(0), leg(1)]), staleFirst(1));
    expect(machine.did).toEqual(['remove m']);
    await vi.waitFor(() => expect(machine.did).toHaveLength(2));
    expect(machine.did[1]).toBe(`create m ${mirror('2 4008:16 64 4008:0 0')}`);
    expect(lines).toEqual([
      expect.stringMatching(/^MIRROR m IS NOT STARTED AS ITS TABLE SAYS: sda lacks writes/),
    ]);
  });

  const withoutSource = () => ({ ...staleFirst(null), absent: { devices: [leg(2)], boot: null } });

  it('waits for a complete leg that its table lacks, and puts it first', async () => {
    let there: string | null = null;
    const { machine, failover, plugged } = setUp(() => there);
    plugged.set('4008:48', leg(2, { sequence: 7 }));
    machine.isOpen = true;
    const open = new FakeMirror([leg(0), leg(1)]);
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    const refused = failover.starts.refuse(open, withoutSource());
    await vi.advanceTimersByTimeAsync(10_000);
    await refused;
    const answer = new Effects();
    answer.value(0);
    open.facts.guard(R.IS_REMOTE_RECOVERING, answer);
    expect([machine.did, answer.first]).toEqual([['remove m'], 1]);
    // The other leg is stale too, so reads must not fail over to it.
    open.facts.guard(R.IN_SYNC, answer);
    expect(answer.first).toBe(0);
    there = '4008:48';
    machine.onResume = () => Object.assign(open, { isLive: false });
    await vi.advanceTimersByTimeAsync(10_000);
    expect(machine.did.slice(1)).toEqual([
      `load m ${mirror('3 4008:48 128 4008:0 0 4008:16 64')}`,
      'resume --noflush m',
    ]);
  });

  it('gets the right table without failover too, where somebody has it open', async () => {
    const machine = Object.assign(new Machine(), { isOpen: true });
    const refusal = { uuid: 'LVM-m', why: 'sda lacks writes', rightFirst: 1 };
    await stopStart({ ask: machine.run, act: machine.run }, pino({ level: 'silent' }), refusal);
    await vi.waitFor(() => expect(machine.line).toBe(mirror('2 4008:16 64 4008:0 0')));
  });

  it('stays removed where no leg has the data, and gets the right table where somebody has it open', async () => {
    const none = setUp();
    await none.failover.starts.refuse(new FakeMirror([leg(0), leg(1)]), staleFirst(null));
    expect(none.machine.did).toEqual(['remove m']);
    const open = setUp();
    open.machine.isOpen = true;
    await open.failover.starts.refuse(new FakeMirror([leg(0), leg(1)]), staleFirst(1));
    await vi.waitFor(() =>
      expect(open.machine.did).toEqual([
        'remove m',
        `load m ${mirror('2 4008:16 64 4008:0 0')}`,
        'resume --noflush m',
      ]),
    );
  });
});

it.each([
  ['acknowledges writes without it', true],
  ['is told that a region could not be written, where that acknowledges the write', false],
])('the log device names the dead leg before the kernel %s', async (_, holdsWrites) => {
  vi.useRealTimers();
  const A = log('LVM-m', 0x1000);
  const device = new MemoryDevice(16);
  device.surveyed = [leg(0), leg(1)].map((found) => ({
    ...found,
    deviceNumber: found.deviceNumber as string,
    holdsWrites,
  }));
  const machine = new Machine();
  const stale = () => readImageRecord(device.media)?.devices.map(({ staleSince }) => staleSince !== null);
  const staleAtLoad: unknown[] = [];
  machine.onLoad = () => staleAtLoad.push(stale());
  const config = { cluster: { reload: 'dmsetup' } } as const;
  const kernel = await Kernel.start({ '/dev/log': device }, config, { dmsetup: machine.run });
  await kernel.resume(A, '16384 disk /dev/log 1024 nosync');
  await new Promise((resolve) => setImmediate(resolve));
  machine.letters = 'DA';
  let letWrite = (): void => {};
  const mayWrite = new Promise<void>((resolve) => {
    letWrite = resolve;
  });
  device.beforeWrite = () => mayWrite;
  const answer = kernel.ask(A, R.SET_REGION_SYNC, 3, 0);
  if (holdsWrites) expect(errnoOf(await answer)).toBe(0);
  else {
    expect(await answer).toBeNull();
    expect(stale()).toEqual([false, false]);
  }
  letWrite();
  await vi.waitFor(() => expect(staleAtLoad).toEqual([[true, false]]));
  expect(kernel.daemon.status().logs[0]?.legs).toMatchObject([
    { name: 'sda', state: 'copying', staleSince: expect.stringMatching(/Z$/) },
    { name: 'sdb', state: 'complete', staleSince: null },
  ]);
  await kernel.daemon.stop('test');
});
