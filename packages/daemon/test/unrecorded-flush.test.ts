import type { Leg } from '@dmlog/legs/internal';
import { expect, it, vi } from 'vitest';
import { NodeLegs } from '../src/cluster/legs/node-legs.js';
import { FailedLegs } from '../src/local-failover/failed-legs.js';

/** `stale`: the legs that the record has as stale, of a, b and c. */
function failuresOf(stale: string, isChecking = false): FailedLegs {
  const devices = [...'abc'].map((name) => ({
    deviceNumber: name,
    staleSince: stale.includes(name) ? 1 : null,
  }));
  const mirror = { isLive: true, recorded: { devices }, survivors: { isFlushing: isChecking, update() {} } };
  return new FailedLegs({ mirror } as unknown as ConstructorParameters<typeof FailedLegs>[0]);
}

it.each([
  ['no leg has failed', '', '', false],
  ['a failed leg is still complete', 'b', '', true],
  ['a failed leg is on record', 'b', 'b', false],
  ['no leg is left to go on with', 'ab', 'c', false],
])('a hand-over of a local mirror where %s', (_, unflushed, stale, waits) => {
  const failures = failuresOf(stale);
  failures.addUnflushed([...unflushed]);
  expect(failures.isFlushUnrecorded).toBe(waits);
});

it("a hand-over waits for the end check's flush, and for the failover's", async () => {
  expect(failuresOf('', true).isFlushUnrecorded).toBe(true);
  const failures = failuresOf('');
  failures.flushBegins(Promise.resolve());
  expect(failures.isFlushUnrecorded).toBe(true);
  await failures.flushesEnded;
  expect(failures.isFlushUnrecorded).toBe(false);
});

it('a node counts the test of a survivor until its flush has ended', async () => {
  const counts: number[] = [];
  const flush = vi.fn(async () => {
    await Promise.resolve();
    counts.push(legs.proofCount);
  });
  type Init = ConstructorParameters<typeof NodeLegs>;
  const devices = { search: { find: async () => '8:0', flush } } as unknown as Init[0];
  const legs: NodeLegs = new NodeLegs(devices, {} as Init[1]);
  const leg = { id: 'a' } as Leg;
  expect([await legs.works(leg, () => {}), await legs.works(leg)]).toEqual([true, true]);
  expect([...counts, legs.proofCount]).toEqual([1, 0, 0]);
});
