import { type CoreLog, parseConstructor } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { SourceCatchUp } from '../src/resync/source-catch-up.js';
import { Leg, PAGES } from './helpers/paged-legs.js';

const { IN_SYNC, POSTSUSPEND, RESUME } = RequestType;
const BOTH = ['8:1', '8:2'];
const NEXT = {};

/** Two sources with a page for each region. Regions 0 and 1 are in sync, and the kernel waits for region 2. */
class Table {
  readonly first = new Leg('first', 1);
  readonly second = new Leg('second', 2);
  readonly log = {
    parameters: parseConstructor(`${8 * PAGES} core 8`),
    state: 'live' as CoreLog['state'],
    isInSync: (region: number): boolean => region < 2,
  };
  passesCheck = true;
  isInDoubt = false;
  isServed = true;
  #onReply: (errno: number) => void = () => {};
  readonly catchUp = new SourceCatchUp({
    log: this.log,
    sources: [this.first.place, this.second.place],
    awaitedRegions: [2],
    openLegs: async () => [this.first, this.second],
    check: async () => this.passesCheck,
    isInDoubt: () => this.isInDoubt,
    isServed: () => this.isServed,
    whenServed: (run) => run(),
    reply: (_seq, _port, errno) => this.#onReply(errno),
  });

  constructor(isRecorded = true) {
    if (isRecorded) this.catchUp.recordedAsStale();
  }

  ask(type: RequestType, region = 0): boolean {
    return this.catchUp.defers({ type, seq: 1, region: () => region } as unknown as FrameView, 0);
  }

  async suspend(): Promise<void> {
    const replied = new Promise<number>((resolve) => (this.#onReply = resolve));
    if (this.ask(POSTSUSPEND)) expect(await replied).toBe(Errno.EAGAIN);
    expect(this.ask(POSTSUSPEND)).toBe(false);
    this.log.state = 'suspended';
  }
}

it('gives the other sources each region that the kernel may have written to the first alone', async () => {
  const table = new Table();
  for (const region of [1, 5, PAGES]) expect(table.ask(IN_SYNC, region)).toBe(false);
  await table.suspend();
  expect([table.second.pages, table.catchUp.claimLegs(NEXT)]).toEqual(['22122122', BOTH]);
  table.isInDoubt = true;
  expect(table.catchUp.claimLegs(NEXT)).toEqual([]);
});

it('copies those regions again after the same table was resumed', async () => {
  const table = new Table();
  await table.suspend();
  table.ask(RESUME);
  expect(table.catchUp.claimLegs(NEXT)).toEqual([]);
  table.log.state = 'live';
  table.first.data.fill(3);
  await table.suspend();
  expect([table.second.pages, table.catchUp.claimLegs(NEXT)]).toEqual(['22322222', BOTH]);
});

it('vouches for the legs only to the table that follows', async () => {
  const table = new Table();
  await table.suspend();
  const later = {};
  expect([NEXT, later, NEXT].map((next) => table.catchUp.claimLegs(next))).toEqual([BOTH, [], BOTH]);
  table.ask(RESUME);
  table.log.state = 'live';
  await table.suspend();
  expect(table.catchUp.claimLegs(later)).toEqual(BOTH);
});

it('writes no leg that is on record as complete', async () => {
  const table = new Table(false);
  await table.suspend();
  expect([table.second.pages, table.catchUp.claimLegs(NEXT)]).toEqual(['22222222', []]);
});

it.each<[string, (table: Table) => unknown]>([
  ['the first leg has a bad sector', ({ first }) => first.bad.add(2)],
  ['a write fails', ({ second }) => (second.failsWrites = true)],
  ['the check fails', (table) => (table.passesCheck = false)],
  ['another daemon takes over', (table) => (table.isServed = false)],
])('leaves the other sources stale if %s', async (_, fault) => {
  const table = new Table();
  fault(table);
  await table.suspend();
  expect(table.catchUp.claimLegs(NEXT)).toEqual([]);
});
