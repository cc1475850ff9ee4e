import type { LegIo } from '@dmlog/block-device/internal';
import { ResyncMode, type ResyncState } from '@dmlog/legs/internal';
import { DiskLog, Effects, imageBytes, parseConstructor, ReplyKind } from '@dmlog/log';
import { Errno, encodeRequestInto, FrameView, RequestType } from '@dmlog/protocol';
import { pino } from 'pino';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { Copier } from '../src/resync/copier.js';
import { CopyLimits, PAUSE_MS_MAX } from '../src/resync/copy-limits.js';

const { RESUME, IN_SYNC, MARK_REGION, CLEAR_REGION, FLUSH, GET_RESYNC_WORK } = RequestType;
const REGIONS = 32;
const REGION_BYTES = 4096;
const RESYNC: ResyncState = { mode: ResyncMode.RESYNC, legs: [0, 1] };
const REBUILD: ResyncState = { mode: ResyncMode.REBUILD, legs: [0] };

/** A live disk log with nothing in sync, and legs whose reads end when the test says so. */
class Mirror {
  readonly log: DiskLog;
  /** The errno of each late reply. */
  readonly replies: number[] = [];
  readonly copied = new Set<number>();
  copier: Copier;
  tablesWanted = 0;
  areReadsDirect = false;
  isFirstDropped = false;
  /** The late answers to IN_SYNC, and `recorded` where all legs but the first were recorded as stale. */
  readonly answers: (number | 'recorded')[] = [];
  /** These legs fail all I/O. */
  readonly dead = new Set<string>();
  readonly #reads: (() => void)[] = [];
  readonly #legs: readonly string[];

  constructor(state: ResyncState, legs = ['a', 'b']) {
    this.#legs = legs;
    const parameters = parseConstructor(`${REGIONS * 8} disk /dev/log 8`);
    const image = new Uint8Array(imageBytes(REGIONS, 512));
    this.log = new DiskLog({ parameters, deviceNumber: '8:0', blockBytes: 512, image });
    this.copier = this.newCopier();
    this.copier.plan(state);
    this.ask(RESUME);
    this.log.imageRead(0, new Effects());
    this.log.written(0, new Effects());
  }

  /** As the next daemon makes it. */
  newCopier(): Copier {
    const leg = (name: string): LegIo => ({
      place: { name, deviceNumber: name, offsetSectors: 0 },
      read: async () => {
        if (this.dead.has(name)) throw new Error('I/O error');
        await new Promise<void>((resolve) => this.#reads.push(resolve));
      },
      write: async ({ length }, from) => {
        if (this.dead.has(name)) throw new Error('I/O error');
        for (let at = from; at < from + length; at += REGION_BYTES) this.copied.add(at / REGION_BYTES);
      },
      close: async () => {},
    });
    return new Copier({
      uuid: 'm',
      log: this.log,
      limits: new CopyLimits(() => 0),
      openTableLegs: async () => this.#legs.map(leg),
      recordFirstAlone: async () => !this.isFirstDropped && this.answers.push('recorded') > 0,
      areReadsDirect: () => this.areReadsDirect,
      isServed: () => true,
      whenServed: (run) => run(),
      step: (change) => change(new Effects()),
      onCopied: () => {},
      onFailed: () => {},
      onTableNeeded: () => this.tablesWanted++,
      wakeKernel: async () => {},
      reply: (_seq, _port, errno) => this.replies.push(errno),
      replyValue: (_seq, _port, value) => {
        this.replies.push(0);
        this.answers.push(value);
      },
      replyWork: () => {},
      logger: pino({ level: 'silent' }),
    });
  }

  ask(type: RequestType, ...regions: number[]): ReplyKind {
    const arena = new Uint8Array(1024);
    const view = new FrameView(arena);
    const data = new Uint8Array(BigUint64Array.from(regions, BigInt).buffer);
    const request = { type, version: 3, seq: 1, luid: { low: 1, high: 0 }, uuid: 'm', data };
    view.decode(0, encodeRequestInto(arena, 0, request));
    const effects = new Effects();
    if (!this.copier.takes(view, 0, effects)) this.log.request(view, 0, effects);
    return effects.reply;
  }

  get readsUnderWay(): number {
    return this.#reads.length;
  }

  /** Lets copies end until so many regions are in sync. */
  copyUntil(count: number): Promise<void> {
    return this.runUntil(() => this.log.inSyncCount, count);
  }

  async runUntil(look: () => unknown, expected: unknown): Promise<void> {
    const step = (): unknown => {
      for (const end of this.#reads.splice(0)) end();
      return look();
    };
    await expect.poll(step, { interval: 1 }).toEqual(expected);
  }
}

describe('a region that is out of sync is called in sync at once', () => {
  it.for([
    ['in a resync', RESYNC, false, ReplyKind.VALUE],
    ['in a rebuild with direct reads', REBUILD, true, ReplyKind.VALUE],
    ['but not where a read could reach the stale leg', REBUILD, false, ReplyKind.LATER],
    ['nor where a failure would send reads there', { ...REBUILD, legs: [0, 1] }, true, ReplyKind.LATER],
  ] as const)('%s', ([, state, areReadsDirect, reply]) => {
    const mirror = new Mirror(state);
    mirror.areReadsDirect = areReadsDirect;
    expect(mirror.ask(IN_SYNC, 20)).toBe(reply);
  });
});

it('one copy runs at a time beside other I/O, and three once that has ended', async () => {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  const mirror = new Mirror(RESYNC);
  mirror.ask(IN_SYNC, 20);
  mirror.ask(GET_RESYNC_WORK);
  await vi.waitFor(() => expect(mirror.readsUnderWay).toBeGreaterThan(0));
  expect(mirror.readsUnderWay).toBe(1);
  clock.mockReturnValue(PAUSE_MS_MAX);
  mirror.ask(GET_RESYNC_WORK);
  expect(mirror.readsUnderWay).toBe(3);
});

describe.each([
  ['MARK', MARK_REGION],
  ['an integrated FLUSH', FLUSH],
])('a write that %s announces', (_name, mark) => {
  it('keeps the copy away from its region until the CLEAR', async () => {
    const mirror = new Mirror(RESYNC);
    mirror.ask(IN_SYNC, 20);
    mirror.ask(mark, 20);
    mirror.ask(GET_RESYNC_WORK);
    await mirror.copyUntil(REGIONS - 1);
    expect([mirror.copied.has(20), mirror.copier.needsTable]).toEqual([false, true]);
    expect(mirror.tablesWanted).toBeGreaterThan(0);
    mirror.ask(CLEAR_REGION, 20);
    expect(mirror.copier.needsTable).toBe(false);
    await mirror.copyUntil(REGIONS);
  });

  it('waits for the copy of its region that is under way', async () => {
    const mirror = new Mirror(RESYNC);
    mirror.ask(GET_RESYNC_WORK);
    await expect.poll(() => mirror.copier.isBusy).toBe(true);
    expect([mirror.ask(mark, 1), mirror.replies]).toEqual([ReplyKind.LATER, []]);
    await mirror.copyUntil(REGIONS);
    expect(mirror.replies).toEqual([Errno.EAGAIN]);
  });
});

it('the next daemon does not know those writes, and copies only what the kernel asks about', async () => {
  const mirror = new Mirror(REBUILD);
  mirror.areReadsDirect = true;
  mirror.ask(IN_SYNC, 0);
  mirror.ask(MARK_REGION, 0);
  mirror.copier.close();
  mirror.copier = mirror.newCopier();
  mirror.areReadsDirect = false;
  mirror.ask(GET_RESYNC_WORK);
  mirror.ask(IN_SYNC, 5);
  await mirror.copyUntil(1);
  expect([[...mirror.copied], mirror.copier.isBusy, mirror.copier.needsTable]).toEqual([[5], false, true]);
});

it('a table after one that writes kept from finishing answers nothing early', () => {
  const mirror = new Mirror(RESYNC);
  mirror.copier.finishOnly();
  expect(mirror.ask(IN_SYNC, 20)).toBe(ReplyKind.LATER);
});

describe('in a rebuild of c from a and b, the kernel asks about a region', () => {
  it.for([
    ['a has died: it is copied from b', 'a', [1], [0], true],
    ['b has died: it is copied from a', 'b', [1], [1], true],
    ['c has died: only a counts from then on', 'c', ['recorded', 0], [2], false],
    ['a and b have died: c must not be read', 'ab', ['recorded', 0], [], false],
    ['a and c have died: c must not be read', 'ac', ['recorded', 0], [0, 2], false],
  ] as const)('%s', async ([, dead, answers, failedLegs, isInSync]) => {
    const mirror = new Mirror({ ...REBUILD, legs: [0, 1] }, ['a', 'b', 'c']);
    for (const name of dead) mirror.dead.add(name);
    mirror.ask(IN_SYNC, 20);
    await mirror.runUntil(() => mirror.answers, answers);
    expect([mirror.copier.failedLegs, mirror.log.isInSync(20)]).toEqual([failedLegs, isInSync]);
  });

  it('c has died, and the drop of a is on record: b must get the writes', async () => {
    const mirror = new Mirror({ ...REBUILD, legs: [0, 1] }, ['a', 'b', 'c']);
    mirror.isFirstDropped = true;
    mirror.dead.add('a').add('c');
    mirror.ask(IN_SYNC, 20);
    await mirror.runUntil(() => mirror.answers, [1]);
  });

  it('c has died, the drop of a is on record, and c recovers: c gets a region before it can be read', async () => {
    const mirror = new Mirror({ ...REBUILD, legs: [0, 1] }, ['a', 'b', 'c']);
    mirror.isFirstDropped = true;
    mirror.dead.add('a').add('c');
    mirror.ask(IN_SYNC, 20);
    await mirror.runUntil(() => mirror.answers, [1]);
    mirror.dead.delete('c');
    expect(mirror.ask(IN_SYNC, 20)).toBe(ReplyKind.LATER);
    await mirror.runUntil(() => [mirror.answers, [...mirror.copied]], [[1, 1], [20]]);
  });

  it('after a failed write: the next daemon copies that region, and no other', async () => {
    const mirror = new Mirror({ ...REBUILD, legs: [0, 1] }, ['a', 'b', 'c']);
    mirror.ask(RequestType.SET_REGION_SYNC, 3, 0);
    mirror.copier.close();
    mirror.copier = mirror.newCopier();
    mirror.ask(GET_RESYNC_WORK);
    mirror.ask(IN_SYNC, 20);
    await mirror.runUntil(() => mirror.answers, [1]);
    expect([[...mirror.copied], mirror.copier.isBusy]).toEqual([[20], false]);
  });
});
