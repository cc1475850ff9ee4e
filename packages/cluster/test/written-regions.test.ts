import { RegionBitmap } from '@dmlog/bitmap';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { expect, it } from 'vitest';
import { longestRuns, WORDS_PER_ENTRY_MAX } from '../src/agreed/entries.js';
import { ClusteredLog } from '../src/node/clustered-log.js';
import { LoneDaemon, REGIONS } from './lone-daemon.js';

/** Node 1 has found region 2 written, and has written region 5. Node 2 has lost its state, and cannot read the log. */
function givenUpAtReconnect(areMarksDurable: boolean): number[] {
  const one = new LoneDaemon('disk', { nodes: [1, 2], labelled: true });
  const written = new RegionBitmap(REGIONS);
  written.set(2);
  one.image?.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  one.replica.controls.writtenOnImage = () => written;
  const log = new ClusteredLog(one.replica, false);
  one.ask(log, 'RESUME');
  one.ask(log, 'FLUSH', 5);
  one.ask(log, 'CLEAR_REGION', 5);
  for (const nowMs of [1000, 2000]) one.tick(log, nowMs);
  expect(one.replica.state?.clean.count).toBe(REGIONS);

  const two = new LoneDaemon('disk', { beside: one, labelled: true });
  two.failsReads = true;
  two.replica.controls.areMarksDurable = areMarksDurable;
  two.ask(new ClusteredLog(two.replica, true), 'RESUME');
  return Array.from({ length: REGIONS }, (_, i) => i).filter((region) =>
    one.replica.state?.givenUp.get(region),
  );
}

it('a node without state and log gives up only the regions that the group knows as written', () => {
  expect(givenUpAtReconnect(true)).toEqual([2, 5]);
});

it('that node gives up all regions if the group may have missed its marks', () => {
  expect(givenUpAtReconnect(false)).toHaveLength(REGIONS);
});

it('a table in use waits until a copy of its log can be read', () => {
  const daemon = new LoneDaemon('disk', { labelled: true });
  const log = new ClusteredLog(daemon.replica, true);
  daemon.failsReads = true;
  daemon.ask(log, 'RESUME');
  expect(daemon.replica.refusal).toMatch(/no copy of the log can be read/);
  expect(daemon.isInSync(log, 0)).toBeNull();
  expect(daemon.send(log, 'FLUSH')()).toBeUndefined();
  expect(daemon.ask(log, 'GET_SYNC_COUNT')).toBe(0);
  daemon.failsReads = false;
  daemon.tick(log, 1000);
  expect([daemon.replica.refusal, daemon.replica.mirror]).toEqual([null, 'live']);
});

it('a table that writes one leg is resumed once its node knows the written regions', () => {
  const daemon = new LoneDaemon('disk', { labelled: true });
  const { replica } = daemon;
  const log = new ClusteredLog(replica, false);
  daemon.image?.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  daemon.ask(log, 'RESUME');
  log.recordOneLegSomewhere();
  daemon.ask(log, 'POSTSUSPEND');
  const resumed = daemon.send(log, 'RESUME');
  expect([replica.state?.givenUp.count, resumed(), log.needsTick]).toEqual([0, undefined, true]);
  replica.controls.rereadMarkable = () => {
    replica.controls.markable = new RegionBitmap(REGIONS);
    replica.controls.markable.set(2);
  };
  for (const nowMs of [1000, 2000]) daemon.tick(log, nowMs);
  expect([replica.state?.givenUp.count, replica.state?.givenUp.get(2), resumed()]).toEqual([1, true, 0]);
});

it('a hello keeps the unwritten end of a mirror, however many runs precede it', () => {
  const clean = new RegionBitmap(100_000);
  for (let region = 0; region < 20_000; region += 2) clean.set(region);
  clean.setRange(30_000, 100_000);
  const runs = longestRuns(clean);
  expect(runs).toHaveLength(WORDS_PER_ENTRY_MAX);
  expect([...runs.subarray(-2)]).toEqual([30_000, 70_000]);
});
