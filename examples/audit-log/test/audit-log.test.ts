import { complianceChecks, TestDaemon } from '@dmlog/testing';
import { describe, expect, it, onTestFinished } from 'vitest';
import { AUDIT_ENTRIES_MAX, AuditLog, auditTypes } from '../src/index.js';

const TABLE = '16384 audit 1024 nosync';

describe('compliance', () => {
  const checks = complianceChecks(
    (parameters, reconnected, home) => new AuditLog({ parameters, reconnected, home }),
  );
  for (const { name, run } of checks) it(name, run);
});

/** A mirror, and the log that serves it. */
async function auditedMirror() {
  let log: AuditLog | undefined;
  const daemon = await TestDaemon.start({
    logTypes: new Map([
      [
        'audit',
        (parameters) => {
          log = new AuditLog({ parameters });
          return log;
        },
      ],
    ]),
  });
  onTestFinished(() => daemon.stop());
  const mirror = await daemon.createMirror(TABLE);
  return { mirror, log: log as AuditLog };
}

it('notes each region that turns dirty or clean, once', async () => {
  const { mirror, log } = await auditedMirror();
  await mirror.mark(3, 4);
  await mirror.mark(3);
  await mirror.clear(3);
  await mirror.clear(3);
  await mirror.setInSync(7, false);
  expect(log.entries).toEqual([
    { number: 1, event: 'dirtied', region: 3 },
    { number: 2, event: 'dirtied', region: 4 },
    { number: 3, event: 'cleaned', region: 3 },
    { number: 4, event: 'dirtied', region: 7 },
  ]);
});

it('keeps the latest entries only', async () => {
  const { mirror, log } = await auditedMirror();
  for (let i = 0; i < AUDIT_ENTRIES_MAX; i++) {
    await mirror.mark(3);
    await mirror.clear(3);
  }
  expect(log.entries).toHaveLength(AUDIT_ENTRIES_MAX);
  expect(log.entries.at(-1)?.number).toBe(2 * AUDIT_ENTRIES_MAX);
});

it('the daemon serves the type by its name, logs its entries, and finds it again after a restart', async () => {
  const daemon = await TestDaemon.start({ logTypes: auditTypes });
  onTestFinished(() => daemon.stop());
  await expect(daemon.createMirror('16384 audyt 1024')).rejects.toMatchObject({ errno: 22 });
  const mirror = await daemon.createMirror(TABLE);
  await mirror.mark(5);
  expect(daemon.lines).toContainEqual(
    expect.objectContaining({ event: 'dirtied', region: 5, msg: 'region 5 dirtied' }),
  );
  await daemon.restart();
  expect([await mirror.isClean(5), await mirror.syncCount()]).toEqual([false, 16]);
  expect(daemon.status().logs).toMatchObject([{ type: 'audit', dirtyCount: 1 }]);
});
