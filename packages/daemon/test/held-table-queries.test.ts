import { type DiskLog, Effects } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { pino } from 'pino';
import { expect, it, vi } from 'vitest';
import type { LabelledLegs } from '../src/devices/opened-store.js';
import { TableFacts } from '../src/local-failover/table-facts.js';
import { HeldTableQueries } from '../src/logs/held-table-queries.js';

const logger = pino({ enabled: false });
const LEGS = ['dead', 'complete', 'stale'].map((name) => ({
  name,
  identity: name,
  deviceNumber: name,
  offsetSectors: 0,
  staleSince: name === 'stale' ? 1 : null,
}));
const QUERY = { type: RequestType.IN_SYNC, seq: 1, region: () => 0 } as unknown as FrameView;

const fill = (target: Uint8Array, leg: string): void => void target.fill(Number(leg === 'stale'));

/** A kernel that is being suspended asks about its writes, and no longer for resync work. */
function openGate(facts: TableFacts): void {
  const effects = new Effects();
  const clock = vi.spyOn(performance, 'now');
  for (const nowMs of [0, 400, 800]) {
    clock.mockReturnValue(nowMs);
    effects.pair(0, 0);
    facts.guard(RequestType.IS_REMOTE_RECOVERING, effects);
  }
  clock.mockRestore();
}

/** Asks twice about one region. Returns the writes and the answers, in their order. */
async function story(failing: readonly string[], isSuspending: boolean): Promise<string[]> {
  const events: string[] = [];
  const facts = new TableFacts(null);
  facts.recordHeld(false);
  if (isSuspending) openGate(facts);
  const use = async (name: string): Promise<void> => {
    if (failing.includes(name)) throw new Error('EIO');
  };
  let answered = (): void => {};
  const queries = new HeldTableQueries({
    uuid: 'm',
    disk: { regionCount: 1, parameters: { regionSizeSectors: 8, targetSectors: 8 } } as DiskLog,
    labelled: {
      survey: async () => LEGS,
      readRecord: async () => ({ devices: LEGS }),
      unwritten: () => null,
      look: async (deviceNumber: string) => LEGS.find((leg) => leg.deviceNumber === deviceNumber),
      recordWrittenOn: (leg: string) => use(leg).then(() => void events.push(`record on ${leg}`)),
    } as unknown as LabelledLegs,
    legs: null,
    memory: null,
    probe: undefined,
    facts,
    hasFailover: true,
    reply: () => {},
    whenServed: (run) => run(),
    logger,
    copies: {
      replyValue: (_seq, _port, value) => {
        events.push(value === 1 ? 'yes' : 'no');
        answered();
      },
      openLegs: async (places) =>
        places.map((place) => ({
          place,
          read: (target) => use(place.name).then(() => fill(target, place.name)),
          write: () => use(place.name).then(() => void events.push(`write ${place.name}`)),
          close: async () => {},
        })),
    },
  });
  for (let round = 0; round < 2; round++)
    await new Promise<void>((resolve) => {
      answered = resolve;
      expect(queries.takes(QUERY, 0)).toBe(true);
    });
  return events;
}

it.each([
  ['once the stale leg has the region', ['dead'], false, ['record on stale', 'write stale', 'yes', 'yes']],
  [
    'only after that copy during a suspend, too',
    ['dead'],
    true,
    ['record on stale', 'write stale', 'yes', 'yes'],
  ],
  ['unless the stale leg fails the copy', ['dead', 'stale'], false, ['no', 'no']],
  ['unless no complete leg can be read', ['dead', 'complete'], false, ['no', 'no']],
])('a held table may read any leg %s', async (_, failing, isSuspending, events) => {
  expect(await story(failing, isSuspending)).toEqual(events);
});

it('a held table without its log keeps reads waiting, also during a suspend', async () => {
  let answered = (_: string): void => {};
  const facts = new TableFacts(null);
  facts.recordHeld(false);
  openGate(facts);
  const queries = new HeldTableQueries({
    ...{ uuid: 'm', legs: null, memory: null, probe: undefined, facts, hasFailover: true },
    disk: {
      regionCount: 1,
      hasLostState: true,
      parameters: { regionSizeSectors: 8, targetSectors: 8 },
    } as DiskLog,
    labelled: {
      survey: async () => LEGS,
      readRecord: () => Promise.reject(new Error('EIO')),
      findLog: () => Promise.reject(new Error('EIO')),
    } as unknown as LabelledLegs,
    reply: () => answered('waits'),
    whenServed: (run) => run(),
    logger,
    copies: { replyValue: () => answered('passes') },
  });
  const readAfter = (type: number): Promise<string> =>
    new Promise((resolve) => {
      answered = resolve;
      queries.takes({ type } as FrameView, 0);
      queries.takes(QUERY, 0);
    });
  expect(await readAfter(RequestType.PRESUSPEND)).toBe('waits');
  expect(queries.isWaiting).toBe(true);
  expect(await readAfter(RequestType.POSTSUSPEND)).toBe('waits');
});

it.each([
  ['waits while the stale leg fails its copy, and can be read', false, 'waits'],
  ['goes on once that leg is pulled', true, 'yes'],
])('without state and failover, a held table %s', async (_, isPulled, answer) => {
  const facts = new TableFacts(null);
  facts.recordHeld(false);
  const record = { devices: LEGS };
  const answered = new Promise<string>((resolve) => {
    const queries = new HeldTableQueries({
      ...{ uuid: 'm', legs: null, memory: null, probe: undefined, facts, hasFailover: false },
      disk: {
        regionCount: 1,
        hasLostState: true,
        parameters: { regionSizeSectors: 8, targetSectors: 8 },
      } as DiskLog,
      labelled: {
        survey: async () => LEGS.map((leg) => ({ ...leg, isPulled: isPulled && leg.name === 'stale' })),
        readRecord: async () => record,
        unwritten: () => null,
        findLog: async () => ({ record, written: null, sources: LEGS.slice(0, 2) }),
        findSources: async () => LEGS.slice(0, 2),
      } as unknown as LabelledLegs,
      logger,
      reply: () => resolve('waits'),
      whenServed: (run) => run(),
      copies: {
        replyValue: (_seq, _port, value) => resolve(value === 1 ? 'yes' : 'no'),
        openLegs: async (places) =>
          places.map((place) => ({
            place,
            read: async (target) => fill(target, place.name),
            write: () => Promise.reject(new Error('EIO')),
            close: async () => {},
          })),
      },
    });
    queries.takes(QUERY, 0);
  });
  expect(await answered).toBe(answer);
});

it.each([
  ['waits while that leg can be read', {}, 'waits'],
  ['goes on if that leg has the same data', { isEqual: true }, 'yes'],
  ['goes on if that leg is dead', { isDead: true }, 'yes'],
  ['goes on if no read is in the mirror', { areReadsStopped: true }, 'yes'],
])('a query about a region that a stale first leg cannot get %s', async (_, given, answer) => {
  const { isEqual, isDead, areReadsStopped = false } = given as Record<string, boolean | undefined>;
  const legs = LEGS.slice(1).reverse();
  const facts = new TableFacts(null);
  facts.recordWrongFirst({
    reason: '',
    copies: false,
    rightFirst: 1,
    areOthersComplete: true,
    absent: { devices: [], boot: null },
  });
  const error = vi.spyOn(logger, 'error').mockClear();
  const answered = new Promise<string>((resolve) => {
    const queries = new HeldTableQueries({
      ...{ uuid: 'm', legs: null, memory: null, probe: undefined, facts, hasFailover: true },
      disk: { regionCount: 1, parameters: { regionSizeSectors: 8, targetSectors: 8 } } as DiskLog,
      labelled: {
        survey: async () => legs,
        readRecord: async () => ({ devices: legs }),
        unwritten: () => null,
        look: async () => ({ identity: null }),
        findLog: async () => ({ record: { devices: legs }, written: null, sources: legs.slice(1) }),
        findSources: async () => legs.slice(1),
      } as unknown as LabelledLegs,
      canRead: async (deviceNumber) => !isDead || deviceNumber !== 'stale',
      logger,
      reply: () => resolve('waits'),
      whenServed: (run) => run(),
      copies: {
        replyValue: (_seq, _port, value) => resolve(value === 1 ? 'yes' : 'no'),
        areReadsStopped: () => areReadsStopped,
        openLegs: async (places) =>
          places.map((place) => ({
            place,
            read: async (target) => fill(target, isEqual ? 'complete' : place.name),
            write: () => Promise.reject(new Error('EROFS')),
            close: async () => {},
          })),
      },
    });
    queries.takes(QUERY, 0);
  });
  expect(await answered).toBe(answer);
  expect(error).toHaveBeenCalledTimes(Number(answer === 'waits'));
});
