import { currentBoot } from '@dmlog/block-device/internal';
import { staleReason } from '@dmlog/legs';
import { inReadOrder, OUTDATED_LOG } from '@dmlog/legs/internal';
import type { RecordedLegs } from '@dmlog/log';
import { orderLegs, withNewLegs } from '@dmlog/log/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { ProbedDevice } from '../devices/block-device.js';
import type { MirrorRecords } from './known-legs.js';

/**
 * Orders the legs so that the first has all data. The kernel copies from the first leg, and a leg that was
 * away may be stale.
 *
 * @throws CommandFailure if no leg is known to have all data.
 */
export function startOrder(
  typed: readonly ProbedDevice[],
  { record, saved, hasLogMoved }: MirrorRecords,
): readonly ProbedDevice[] {
  if (hasLogMoved) throw unsafeStart(OUTDATED_LOG);
  // A resync from a dead leg would make the healthy ones stale.
  const isDead = ({ content }: ProbedDevice): number => Number(content === 'unreadable');
  const legs = [...typed].sort((a, b) => isDead(a) - isDead(b));
  const known = legs.flatMap(({ leg }) => (leg === undefined ? [] : [leg]));
  const recorded = saved === null ? record : withNewLegs(saved, known);
  if (recorded === null || known.length < legs.length) return typed;
  const found = orderLegs(recorded, known, currentBoot());
  const isComplete = (i: number): boolean => found.standings[i] === 'complete';
  if (found.order !== null)
    return inReadOrder(found.order, (i) => known[i]?.identity, isComplete).map(
      (i) => legs[i] as ProbedDevice,
    );
  if (hasNoCompleteLeg(recorded)) throw unsafeStart(NO_COMPLETE_LEG);
  throw unsafeStart(staleReason(known, found));
}

export const NO_COMPLETE_LEG =
  'a leg was in use without the mirror, so the legs may differ, and none has all data';

export const hasNoCompleteLeg = (known: RecordedLegs | null): boolean =>
  known !== null && known.devices.length > 0 && known.devices.every(({ staleSince }) => staleSince !== null);

export const unsafeStart = (why: string): CommandFailure =>
  new CommandFailure(
    ExitCode.NO_INPUT,
    `${why}. Nothing was made. Bring that disk back; or, to start with the data on the first --leg and lose the rest for good, add --sync sync`,
  );
