import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import pino from 'pino';
import { describe, expect, it } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { SAVED_LEGS, StateFiles } from '../src/failover/state-dir.js';
import { LegFailover } from '../src/local-failover/leg-failover.js';
import { LegsDirectory, type MemoryLegs } from '../src/local-failover/memory-legs.js';
import { TableFacts } from '../src/local-failover/table-facts.js';
import type { WatchedMirror } from '../src/local-failover/watched-mirror.js';
import { noFailures } from './helpers/mirror-machine.js';

/** Mirrors with their log in memory: which legs lack data stands in a file, as long as one does. */
const leg = (n: number, more: Partial<RecordedLeg> = {}): RecordedLeg => ({
  identity: `${n + 1}`.repeat(32),
  deviceNumber: `8:${16 * n}`,
  sequence: n + 1,
  offsetSectors: 0,
  name: `sd${'ab'[n]}`,
  staleSince: null,
  isNew: false,
  ...more,
});
const legs = (...devices: RecordedLeg[]): RecordedLegs => ({ devices, inTable: devices.length, boot: null });
const lines: string[] = [];
const logger = pino({}, { write: (line: string) => void lines.push(JSON.parse(line).msg) });

it('the next daemon finds which leg is stale, and nothing once none is', async () => {
  const path = join(scratchDirectory(), 'state');
  const stale = legs(leg(0, { staleSince: 5 }), leg(1));
  expect(await new LegsDirectory(path, logger).of('U').record(stale)).toBe(true);
  const next = new LegsDirectory(path, logger);
  expect(next.of('U').saved).toMatchObject(stale);
  expect(next.of('other').saved).toBeNull();
  await next.of('U').record(legs(leg(0), leg(1)));
  expect(readdirSync(path)).toEqual([]);
});

it('a file that cannot be read is told of, and one that cannot be written holds the writes', async () => {
  const path = scratchDirectory();
  writeFileSync(join(path, 'x.json'), '{"version":1');
  new LegsDirectory(path, logger);
  expect(lines.at(-1)).toMatch(/cannot be read: find out which leg/);
  const file = join(path, 'file');
  writeFileSync(file, '');
  expect(await new LegsDirectory(file, logger).of('U').record(legs(leg(0, { staleSince: 5 }), leg(1)))).toBe(
    false,
  );
});

it('a note is kept where the next boot sees it before /var is mounted', async () => {
  // Stands for /var: another file system than that of the scratch directory.
  const late = '/proc/no-such-directory';
  const early = join(scratchDirectory(), 'etc');
  const note = { uuid: 'U', ...legs(leg(0, { staleSince: 5 }), leg(1)) };
  await new StateFiles(late, SAVED_LEGS, logger, early).write('u.json', note);
  expect(new StateFiles(late, SAVED_LEGS, logger, early).read().get('u.json')).toEqual(note);
});

it('a note is found by a leg, and for legs without identity by the name of the mirror', async () => {
  const directory = new LegsDirectory(scratchDirectory(), logger);
  const memoryOf = (uuid: string, name: string, found: RecordedLeg): MemoryLegs => {
    const memory = directory.of(uuid);
    memory.identify(name, [found]);
    return memory;
  };
  const nameless = leg(1, { identity: null });
  await memoryOf('U', 'm', leg(0)).record(legs(leg(0, { staleSince: 5 }), nameless));
  expect(memoryOf('V', 'renamed', leg(0)).saved?.uuid).toBe('U');
  expect(memoryOf('V', 'm', nameless).saved?.uuid).toBe('U');
  expect(memoryOf('V', 'other', nameless).saved).toBeNull();
  expect(memoryOf('V', 'other', leg(0, { offsetSectors: 2048 })).saved).toBeNull();
});

describe('a mirror that begins', () => {
  /** With legs a and b in its table, and `before` noted. */
  async function begun(
    before: RecordedLegs | null,
    start: 'default' | 'sync' | null = 'default',
  ): Promise<{ did: string[]; memory: MemoryLegs; first: RecordedLegs | null }> {
    const directory = new LegsDirectory(scratchDirectory(), logger);
    if (before !== null) await directory.of('U').record(before);
    const memory = directory.of('U');
    const did: string[] = [];
    const run = async ([command, ...rest]: readonly string[]): Promise<string> => {
      if (command === 'table')
        return `${rest.length === 0 ? 'm: ' : ''}0 64 mirror userspace 3 U core 8 2 8:0 0 8:16 0 1 handle_errors\n`;
      if (command === 'status') return '';
      if (command === 'info') {
        if (did.some((line) => line.startsWith('remove'))) throw new Error('gone');
        return 'L--w\n';
      }
      did.push([command, ...rest].join(' '));
      return '';
    };
    const failover = new LegFailover(run, logger, {
      find: async () => null,
      look: async (number) => ({ ...leg(number === '8:0' ? 0 : 1), isStandIn: false }),
      flush: async () => {},
    });
    const mirror: WatchedMirror = {
      uuid: 'U',
      sectors: 64,
      logDevice: null,
      facts: new TableFacts(null),
      isLive: true,
      isInSync: false,
      memory,
      get recorded() {
        return memory.legs;
      },
      record: (next) => memory.record(next),
      failures: noFailures(),
      withholdResync: () => void did.push('withhold'),
    };
    await failover.starts.learn(mirror, start);
    const first = memory.legs;
    if (memory.legs !== null) {
      Object.assign(mirror, { isInSync: true });
      failover.starts.synced(mirror);
      await expect.poll(() => memory.legs?.devices[1]?.staleSince).toBeNull();
    }
    failover.close();
    return { did, memory, first };
  }

  it('knows its legs, and that all have the data once they were copied', async () => {
    const { did, memory } = await begun(null);
    expect(did).toEqual([]);
    expect(memory.legs).toMatchObject({ devices: [leg(0), leg(1)], inTable: 2 });
  });

  it('calls only its first leg complete, also if the daemon that saw its RESUME died before it said so', async () => {
    const { first } = await begun(legs(leg(0), leg(1), leg(2, { staleSince: 5 })), null);
    expect(first?.devices.map(({ staleSince }) => staleSince === null)).toEqual([true, false, false]);
  });

  it('is refused with a stale leg first, and not with a stale one behind', async () => {
    expect((await begun(legs(leg(0, { staleSince: 5 }), leg(1)))).did.slice(0, 2)).toEqual([
      'withhold',
      'remove m',
    ]);
    expect((await begun(legs(leg(0, { staleSince: 5 }), leg(1)), 'sync')).did).toEqual([]);
    expect((await begun(legs(leg(0), leg(1, { staleSince: 5 })))).did).toEqual([]);
  });
});
