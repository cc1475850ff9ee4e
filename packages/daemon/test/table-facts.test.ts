import { CoreLog, Effects, parseConstructor, ReplyKind } from '@dmlog/log';
import { RequestType as R } from '@dmlog/protocol';
import { expect, it, onTestFinished, vi } from 'vitest';
import { firstEvents } from '../src/devices/mirror-events.js';
import { TableFacts } from '../src/local-failover/table-facts.js';

const newLog = (): CoreLog => new CoreLog(parseConstructor('16384 core 1024'));

/** What becomes of the answer `value`. */
function guarded(facts: TableFacts, type: number, value: number): Effects {
  const effects = new Effects();
  effects.value(value);
  facts.guard(type, effects);
  return effects;
}

it.each([
  [true, 1],
  [false, 0],
])('the next daemon guards a wrong first leg too; others complete: %s', (areOthersComplete, inSync) => {
  const log = newLog();
  new TableFacts(log).recordWrongFirst({ reason: '', copies: false, rightFirst: 2, areOthersComplete });
  const next = new TableFacts(log);
  expect([next.rightFirst, next.wasWhole]).toEqual([2, false]);
  expect(guarded(next, R.IN_SYNC, 1 - inSync).first).toBe(inSync);
  expect(guarded(next, R.GET_RESYNC_WORK, 1).first).toBe(0);
  expect(guarded(next, R.FLUSH, 0).reply).toBe(ReplyKind.ERROR);
});

it('writes wait under a wrong first leg beside a stale one, until the kernel suspends', () => {
  const facts = new TableFacts(newLog());
  facts.recordWrongFirst({ reason: '', copies: false, rightFirst: 2, areOthersComplete: false });
  let nowMs = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  onTestFinished(() => clock.mockRestore());
  const mustWait = (pauseMs = 400): number => {
    nowMs += pauseMs;
    return guarded(facts, R.IS_REMOTE_RECOVERING, 0).first;
  };
  for (let round = 0; round < 5; round++) {
    guarded(facts, R.GET_RESYNC_WORK, 0);
    expect([mustWait(), guarded(facts, R.IN_SYNC, 1).first]).toEqual([1, 0]);
  }
  // Further writes of one round, and a repetition after a lost reply.
  expect([mustWait(1), mustWait(1), mustWait(15_000)]).toEqual([1, 1, 1]);
  // A kernel that suspends asks for no more work. The failed FLUSH then holds its writes.
  expect([mustWait(), mustWait(), guarded(facts, R.IN_SYNC, 0).first]).toEqual([1, 0, 1]);
});

it('a table that was whole is known as such, and its answers stay', () => {
  const log = newLog();
  new TableFacts(log).recordWhole();
  const next = new TableFacts(log);
  expect([next.wasWhole, guarded(next, R.GET_RESYNC_WORK, 1).first]).toEqual([true, 1]);
});

it('the count of events in the notes of a disk log is no fact', () => {
  const log = newLog();
  log.setDaemonValues(firstEvents({ name: 'm', events: 0x301 }));
  expect(new TableFacts(log)).toMatchObject({ rightFirst: null, wasWhole: false });
});

it.each([true, false])(
  'the next daemon knows whether the record was current before a held table: %s',
  (isOnRecord) => {
    const log = newLog();
    const facts = new TableFacts(log);
    facts.former = { legs: null, isOnRecord };
    facts.recordHeld(false);
    expect(new TableFacts(log).former.isOnRecord).toBe(isOnRecord);
  },
);
