import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sleep } from '@dmlog/base';
import type { Replica } from '@dmlog/cluster';
import type { Epoch } from '@dmlog/legs/internal';
import { expect, it, onTestFinished } from 'vitest';
import type { Logger } from '../src/base/logging.js';
import { SharedEpoch } from '../src/cluster/legs/shared-epoch.js';
import { RuntimeRecord } from '../src/state/runtime-record.js';

const epochOf = (epoch: number): Epoch => ({ epoch, settled: epoch, tags: [`tag ${epoch}`] });

/** A node's daemon. `sent` has the notes that have gone out, which takes a step of the replica. */
function daemonOf(record: RuntimeRecord | null = null, isRestored = false) {
  const heard = new Map<number, string>();
  const sent: object[] = [];
  const unsent: object[] = [];
  const notes = {
    revision: 0,
    received: () => heard,
    publish: (_: number, note: object) => unsent.push(note),
  };
  const wake = (): void => void sent.push(...unsent.splice(0));
  const shared = new SharedEpoch(
    { replica: { controls: { notes }, operational: true } as unknown as Replica, wake, fence: null },
    record,
    isRestored,
  );
  const hear = (nodeId: number, epoch: object): void => {
    heard.set(nodeId, JSON.stringify(epoch));
    notes.revision++;
    shared.afterStep();
    wake();
  };
  return { shared, sent, hear };
}

it('the writer announces an epoch before its write has ended', () => {
  const { shared, sent } = daemonOf();
  shared.keep({ ...epochOf(3), tags: ['tag 3', 'tag 2'] });
  expect(sent).toEqual([{ ...epochOf(3), proposed: null }]);
});

it('a node repeats the newest epoch of the group, whatever its own legs show', () => {
  const { shared, sent, hear } = daemonOf();
  hear(2, epochOf(6));
  hear(3, epochOf(4));
  shared.keep(epochOf(1));
  expect([shared.reached, sent]).toEqual([epochOf(6), [{ ...epochOf(6), proposed: null }]]);
});

it('the next daemon has the epoch, and a new start does not', () => {
  const directory = mkdtempSync(join(tmpdir(), 'dmlog-epoch-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const record = new RuntimeRecord(join(directory, 'epoch'), 'boot', console as unknown as Logger);
  daemonOf(record).hear(2, epochOf(6));
  expect([true, false].map((isRestored) => daemonOf(record, isRestored).shared.reached)).toEqual([
    epochOf(6),
    null,
  ]);
});

it('a proposal waits for each node that can confirm it, and not for an older daemon', async () => {
  const { shared, hear } = daemonOf();
  const proposed = { epoch: 7, tag: 'tag 7' };
  hear(2, { ...epochOf(6), proposed: null });
  hear(3, epochOf(6));
  const confirmed = shared.propose(proposed);
  hear(1, { ...epochOf(6), proposed });
  expect(await Promise.race([confirmed, sleep(20).then(() => 'waits')])).toBe('waits');
  hear(2, { ...epochOf(6), proposed });
  expect(await confirmed).toBe(true);
});
