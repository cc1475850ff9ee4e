/** Decides how the table of a local disk log begins, once its image was read. */

import { untrustedImageMessage } from '@dmlog/legs/internal';
import type { DiskLog } from '@dmlog/log';
import type { ImageSubject } from '@dmlog/log/internal';
import type { Logger } from '../base/logging.js';
import type { ServedLegs } from '../local-failover/served-legs.js';
import type { LocalResync } from '../resync/local-resync.js';
import type { ImageRead } from './device-io.js';
import type { LabelledStart } from './labelled-start.js';
import { checkReconnect } from './reconnected-table.js';

interface StartingTable {
  readonly disk: DiskLog;
  readonly mirror: ServedLegs;
  /** A state file may know more of the legs than the image. */
  readonly hasStateFile: boolean;
  /** Null for a bare mirror. */
  readonly labelled: LabelledStart | null;
  /** Null: the kernel copies. */
  readonly resync: LocalResync | null;
  /** {@link labelled} of the table that this one replaces. */
  readonly previous: () => LabelledStart | null;
  readonly isOnlyTable: () => boolean;
}

/** Null: the check of the image decides alone. */
export function startJudgeOf(table: StartingTable): NonNullable<ImageRead['judge']> | null {
  const { disk, mirror, hasStateFile, labelled, resync, previous, isOnlyTable } = table;
  if (!hasStateFile && !mirror.isManaged && !disk.hasLostState) return null;
  return async (isRead, check) => {
    if (disk.hasLostState && !mirror.isManaged) return checkReconnect(disk, await check());
    await labelled?.prepare(isRead, previous(), isOnlyTable());
    const subject = await mirror.judge(isRead, async () => {
      const checked = await check();
      return resync === null ? checked : resync.resumeDrop(disk, checked);
    });
    // Nothing holds such a table, and a refused log would leave its writes out of the image.
    const isUnheld = subject?.doubt?.copies === false && !mirror.facts.hasWrongFirst;
    if (isUnheld && disk.hasLostState && labelled === null) return null;
    await labelled?.flushLeavingLegs(subject);
    return resync === null ? subject : resync.plan(disk, isRead, subject);
  };
}

/** Tells the operator how much of the image was trusted. */
export function logStart(
  disk: DiskLog,
  { facts, failover }: ServedLegs,
  subject: ImageSubject | null,
  { about, logger }: { readonly about: object; readonly logger: Logger },
): void {
  if (facts.isHeld) return;
  const { notBelieved: reason, needsTable } = disk.summary();
  // The failover reports a wrong first leg.
  if (reason != null && (failover === null || subject?.doubt?.rightFirst === undefined))
    logger.error({ ...about, reason }, untrustedImageMessage(reason, needsTable === 'first-leg'));
  logger.info(
    { ...about, inSync: disk.inSyncCount, regions: disk.regionCount },
    'log resumed from its image',
  );
}
