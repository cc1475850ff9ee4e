import { Errno } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { CountGuard } from '../src/leg-health/count-guard.js';

const REGIONS = 8;
const [FULL, SHORT, REPEAT] = [{ count: REGIONS }, { count: REGIONS - 1 }, { errno: Errno.EAGAIN }];

interface Situation {
  /** How long each check takes. */
  readonly checkMs: number | 'fails';
  /** The same for the checks after the first. */
  readonly laterMs?: number | 'fails';
  readonly endsResync?: boolean;
  readonly hasFailedLeg?: boolean;
}

/** The answer to GET_SYNC_COUNT for a mirror in sync. */
function answerIn({
  checkMs,
  laterMs = checkMs,
  endsResync = false,
  hasFailedLeg = false,
}: Situation): Promise<object> {
  let checks = 0;
  return new Promise((resolve) => {
    const guard = new CountGuard(
      {
        regionCount: REGIONS,
        count: () => REGIONS,
        awaitsFullCount: () => endsResync,
        check: async (msMax) => {
          const ms = checks++ === 0 ? checkMs : laterMs;
          return ms === 'fails' ? 'failed' : ms > msMax ? 'late' : 'done';
        },
        mayHaveFailedLeg: () => hasFailedLeg,
        onCount: () => {},
        isServed: () => true,
        whenServed: (run) => run(),
        reply: (_seq, _port, errno) => resolve({ errno }),
        replyCount: (_seq, _port, count) => resolve({ count }),
      },
      true,
    );
    guard.takes(1, 0);
  });
}

it.each<[Situation, object]>([
  [{ checkMs: 1 }, FULL],
  [{ checkMs: 1, hasFailedLeg: true }, SHORT],
  [{ checkMs: 'fails' }, SHORT],
  [{ checkMs: 'fails', laterMs: 1 }, SHORT],
  [{ checkMs: 3000, laterMs: 'fails' }, SHORT],
  [{ checkMs: 3000 }, FULL],
  [{ checkMs: 3000, endsResync: true }, FULL],
  [{ checkMs: 60_000 }, SHORT],
  [{ checkMs: 60_000, endsResync: true }, REPEAT],
  [{ checkMs: 60_000, endsResync: true, hasFailedLeg: true }, SHORT],
])('%j gets the answer %j', async (situation, answer) => {
  expect(await answerIn(situation)).toEqual(answer);
});
