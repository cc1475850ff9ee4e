import { DiskLog, Effects, imageBytes, parseConstructor, type RecordedLeg } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { pino } from 'pino';
import { expect, it, vi } from 'vitest';
import type { ServedLegs } from '../src/local-failover/served-legs.js';
import { TableFacts } from '../src/local-failover/table-facts.js';
import { LabelledStart } from '../src/logs/labelled-start.js';
import { leg } from './helpers/mirror-machine.js';

const stale = (at: number): RecordedLeg => ({ ...leg(at), staleSince: 1 });
const TABLE = [leg(1), leg(3)];
const SUBJECT = { legs: TABLE.map(({ identity }) => identity), devices: TABLE, doubt: null };

/** The table of a change of legs in its RESUME, after a table with these legs. */
async function resuming(before: RecordedLeg[]) {
  const parameters = parseConstructor('64 disk /dev/log 8 sync labelled');
  const image = new Uint8Array(imageBytes(8, 512));
  const log = new DiskLog({ parameters, deviceNumber: '7:0', blockBytes: 512, image });
  log.request({ type: RequestType.RESUME, seq: 1 } as FrameView, 0, new Effects());
  const facts = new TableFacts(log);
  facts.former = { legs: { devices: before, inTable: before.length, boot: null } };
  const mirror = { facts, labelled: {}, failover: null } as unknown as ServedLegs;
  const table = { log } as unknown as Parameters<typeof LabelledStart.of>[0];
  const start = LabelledStart.of(table, mirror, pino({ level: 'silent' })) as LabelledStart;
  await start.prepare(true, null, true, false);
  return { start, facts, log };
}

it.each([
  ['begins with a complete first leg', leg(1), false],
  ['is held if its first leg has become stale', stale(1), true],
])('a table with sync %s', async (_, first, isHeld) => {
  const { start, facts } = await resuming([leg(0), first]);
  start.imageRead(0, new Effects(), SUBJECT);
  expect(facts.isHeld).toBe(isHeld);
});

it('has the next daemon begin RESUME anew until the first write has ended', async () => {
  const { start, log } = await resuming([leg(0), leg(1)]);
  start.imageRead(0, new Effects(), SUBJECT);
  expect(log.awaitsRecord).toBe(true);
});

it('flushes only the complete legs that leave', async () => {
  const { start } = await resuming([leg(0), leg(1), stale(2)]);
  const flush = vi.fn(async () => {});
  await start.flushLeavingLegs(SUBJECT, flush);
  expect(flush.mock.calls).toEqual([[[leg(0)]]]);
});
