import { setImmediate } from 'node:timers/promises';
import { RegionBitmap } from '@dmlog/bitmap';
import type { ClusteredLog } from '@dmlog/cluster';
import { expect, it, vi } from 'vitest';
import { MarkableReader } from '../src/cluster/replicas/markable-reader.js';

const WRITTEN = new RegionBitmap(8);

/** A suspended table gets its RESUME. */
function resumed() {
  const controls = { markable: new RegionBitmap(8), rereadMarkable: () => {} };
  const log = {
    replica: { controls },
    parameters: { regionCount: 8 },
    marksUnknown: false,
    state: 'suspended',
  };
  const [findWritten, wake] = [vi.fn(async () => WRITTEN), vi.fn()];
  const reader = new MarkableReader(
    log as unknown as ClusteredLog,
    { findWritten, findMarkable: vi.fn() },
    wake,
  );
  reader.resumes();
  return { controls, reader, findWritten, wake };
}

it('reads the written regions anew for a resumed table, one read at a time', async () => {
  const { controls, findWritten, wake } = resumed();
  expect(controls.markable).toBeNull();
  controls.rereadMarkable();
  controls.rereadMarkable();
  await setImmediate();
  expect(controls.markable).toBe(WRITTEN);
  expect([findWritten.mock.calls.length, wake.mock.calls.length]).toEqual([1, 1]);
});

it('drops a read that began before the last resume', async () => {
  const { controls, reader } = resumed();
  controls.rereadMarkable();
  reader.resumes();
  await setImmediate();
  expect(controls.markable).toBeNull();
});
