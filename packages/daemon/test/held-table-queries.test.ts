import { type DiskLog, Effects, writeHeader } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { pino } from 'pino';
import { expect, it, vi } from 'vitest';
import { writeImageRecord } from '../../log/src/image-record.js';
import type { LabelledLegs } from '../src/devices/opened-store.js';
import type { SurvivorProbe } from '../src/local-failover/survivor-check.js';
import { TableFacts } from '../src/local-failover/table-facts.js';
import { HeldTableQueries } from '../src/logs/held-table-queries.js';
import { leg, Machine, mirror } from './helpers/mirror-machine.js';

const logger = pino({ enabled: false });
const LEGS = ['dead', 'complete', 'stale'].map((name) => ({
  name,
  identity: name,
  deviceNumber: name,
  offsetSectors: 0,
  staleSince: name === 'stale' ? 1 : null,
}));
const ALL_LEGS = LEGS.map(({ name }) => name);
const ONE_REGION = { regionCount: 1, parameters: { regionSizeSectors: 8, targetSectors: 8 } };
const QUERY = { type: RequestType.IN_SYNC, seq: 1, region: () => 0 } as unknown as FrameView;

const fill = (target: Uint8Array, leg: string): void => void target.fill(Number(leg === 'stale'));

/** Legs that fail every write. The stale one has other data, unless they `areEqual`. */
const readOnlyLegs =
  (areEqual = false): NonNullable<HeldTable['copies']['openLegs']> =>
  async (places) =>
    places.map((place) => ({
      place,
      read: async (target) => fill(target, areEqual ? 'complete' : place.name),
      write: () => Promise.reject(new Error('EIO')),
      close: async () => {},
    }));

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
    disk: ONE_REGION as DiskLog,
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
  const labelled = {
    survey: async () => LEGS.map((leg) => ({ ...leg, isPulled: isPulled && leg.name === 'stale' })),
    findLog: async () => ({ record: { devices: LEGS }, written: null, sources: LEGS.slice(0, 2) }),
    findSources: async () => LEGS.slice(0, 2),
    readRecord: async () => ({ devices: LEGS }),
    unwritten: () => null,
  } as unknown as LabelledLegs;
  const disk = { ...ONE_REGION, hasLostState: true } as DiskLog;
  const answered = answerOf({ disk, labelled, hasFailover: false }, ALL_LEGS, { openLegs: readOnlyLegs() });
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
  const labelled = {
    survey: async () => legs,
    readRecord: async () => ({ devices: legs }),
    unwritten: () => null,
    look: async () => ({ identity: null }),
    findLog: async () => ({ record: { devices: legs }, written: null, sources: legs.slice(1) }),
    findSources: async () => legs.slice(1),
  } as unknown as LabelledLegs;
  const answered = answerOf({ labelled, facts }, isDead ? ['complete'] : ALL_LEGS, {
    areReadsStopped: () => areReadsStopped,
    openLegs: readOnlyLegs(isEqual),
  });
  expect(await answered).toBe(answer);
  expect(error).toHaveBeenCalledTimes(Number(answer === 'waits'));
});

type HeldTable = ConstructorParameters<typeof HeldTableQueries>[0];

/** The answer to a read of region 0, under a table whose writes wait at the gate. */
function answerOf(
  table: Partial<HeldTable>,
  working: readonly string[],
  copies: Partial<HeldTable['copies']> = {},
): Promise<string> {
  const facts = new TableFacts(null);
  facts.recordHeld(false);
  const use = async ({ deviceNumber }: { deviceNumber: string }): Promise<void> => {
    if (!working.includes(deviceNumber)) throw new Error('EIO');
  };
  return new Promise((resolve) => {
    const queries = new HeldTableQueries({
      ...{
        uuid: 'LVM-m',
        legs: null,
        memory: null,
        labelled: undefined,
        probe: undefined,
        hasFailover: true,
      },
      disk: ONE_REGION as DiskLog,
      canRead: async (deviceNumber) => working.includes(deviceNumber),
      facts,
      logger,
      reply: () => resolve('waits'),
      whenServed: (run) => run(),
      copies: {
        replyValue: (_seq, _port, value) => resolve(value === 1 ? 'yes' : 'no'),
        openLegs: async (places) =>
          places.map((place) => ({
            place,
            read: () => use(place),
            write: () => use(place),
            close: async () => {},
          })),
        ...copies,
      },
      ...table,
    });
    queries.takes(QUERY, 0);
  });
}

it.each([
  ['waits if the first leg is dead', ['complete'], 'waits'],
  ['goes to a first leg that works', ['dead', 'complete'], 'no'],
  ['fails if no leg works', [], 'no'],
])('without a proof that its legs are current, a read %s', async (_, working, answer) => {
  const unproven = () => Promise.reject(new Error('a leg is missing'));
  const labelled = { isUnproven: true, survey: async () => LEGS, readRecord: unproven, findLog: unproven };
  expect(await answerOf({ labelled: labelled as unknown as LabelledLegs }, working)).toBe(answer);
});

it.each([
  ['if that leg is dead, and the region is clean', { isClean: true }, 'yes'],
  ['not if the region is dirty', { isClean: false }, 'no'],
  ['not if that leg is new', { isClean: true, isNew: true }, 'no'],
])('the kernel may try the stale last leg of a bare table %s', async (_, given, answer) => {
  const { isClean, isNew = false } = given as { isClean: boolean; isNew?: boolean };
  const devices = [leg(0, { staleSince: 1 }), leg(1), leg(2, { name: 'sdc', staleSince: 1, isNew })];
  const parameters = { regionCount: 1, regionSizeSectors: 8, targetSectors: 8 };
  const image = new Uint8Array(BITMAP_OFFSET + 512);
  writeHeader(image, 1);
  writeImageRecord(image, { ...parameters, madeByNosync: false, devices, inTable: 3, boot: null });
  image[BITMAP_OFFSET] = Number(isClean);
  const line = mirror('3 4008:0 0 4008:16 0 4008:32 0');
  const table = {
    disk: { regionCount: 1, parameters, image } as unknown as DiskLog,
    legs: { survey: async () => devices } as unknown as HeldTable['legs'],
    probe: { ask: Object.assign(new Machine(), { line, letters: 'RAA' }).run } as unknown as SurvivorProbe,
    store: {
      readImage: (target: Uint8Array, done: (error: null) => void) => {
        target.set(image);
        done(null);
      },
    },
  };
  expect(await answerOf(table, ['4008:16'])).toBe(answer);
});
