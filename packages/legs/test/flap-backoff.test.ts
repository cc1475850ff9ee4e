import { describe, expect, it } from 'vitest';
import {
  legFailed,
  legSeen,
  NO_FLAPS,
  REMEMBERED_MS,
  RETURNS_MAX,
  STEADY_MS,
} from '../src/failover/flap-backoff.js';

describe('a leg that comes back', () => {
  it('is taken at once the first time, later each time after that, and then not any more', () => {
    let state = NO_FLAPS;
    let now = 0;
    const waits: (number | null)[] = [];
    for (let failure = 0; failure < RETURNS_MAX; failure++) {
      state = legFailed(state, now);
      const away = legSeen(state, false, now);
      expect(away.verdict).toBe('wait');
      const since = now;
      let look = legSeen(away.next, true, now);
      for (; look.verdict === 'wait'; look = legSeen(look.next, true, now)) now += 1000;
      waits.push(look.verdict === 'take' ? now - since : null);
      state = look.next;
    }
    expect(waits).toEqual([0, STEADY_MS, 4 * STEADY_MS, null]);
    // A day without a failure: it is a leg like any other.
    expect(legSeen(legFailed(state, now + REMEMBERED_MS), true, now + REMEMBERED_MS).verdict).toBe('take');
  });

  it('has to be there without a break', () => {
    const twice = legFailed(legFailed(NO_FLAPS, 0), 1);
    const there = legSeen(twice, true, 10);
    const gone = legSeen(there.next, false, 20);
    expect(legSeen(gone.next, true, 10 + STEADY_MS).verdict).toBe('wait');
  });
});
