import { expect, it } from 'vitest';
import { CountGuard } from '../src/leg-health/count-guard.js';
import type { LegCheck } from '../src/leg-health/event-poll.js';

const REGIONS = 8;

/** The answer to a mirror in sync, whose checks end as listed. The last result repeats. */
function countAfter(checks: readonly LegCheck[]): Promise<number> {
  const left = [...checks];
  return new Promise((resolve, reject) => {
    const guard = new CountGuard(
      {
        regionCount: REGIONS,
        count: () => REGIONS,
        awaitsFullCount: () => false,
        check: async () => (left.length > 1 ? left.shift() : left[0]) as LegCheck,
        mayHaveFailedLeg: () => false,
        onCount: () => {},
        isServed: () => true,
        whenServed: (run) => run(),
        reply: (_seq, _port, errno) => reject(new Error(`errno ${errno}`)),
        replyCount: (_seq, _port, count) => resolve(count),
      },
      false,
    );
    guard.takes(1, 0);
  });
}

it.each<[LegCheck[], number]>([
  [['done'], REGIONS],
  [['late', 'late', 'done'], REGIONS],
  [['late'], REGIONS - 1],
  [['late', 'failed'], REGIONS - 1],
  [['failed', 'done'], REGIONS - 1],
])('after the checks %j the sync count is %i', async (checks, count) => {
  expect(await countAfter(checks)).toBe(count);
});
