import { isComplete } from '@dmlog/log/internal';
import { EndCheck, STATUS_MS_MAX } from '../leg-health/end-check.js';
import type { ServedLegs } from '../local-failover/served-legs.js';
import type { LateAnswers } from '../requests/served.js';

export interface HeldTableCheckInit extends Pick<LateAnswers, 'reply' | 'whenServed'> {
  readonly mirror: Pick<ServedLegs, 'labelled' | 'facts' | 'survivors' | 'failures'>;
}

/**
 * A table that is held after a lost state has taken writes before (rule: a table ends with a check). Its log cannot
 * record survivors. So the next table trusts the record if all its complete legs pass, and else only the first leg.
 */
export function checkHeldTable({ mirror, reply, whenServed }: HeldTableCheckInit): EndCheck<void> {
  const { labelled, facts, survivors, failures } = mirror;
  // Only the previous daemon knew which legs have failed its own I/O.
  const isInherited = facts.isHeld;
  const check = async (): Promise<void> => {
    const record = await labelled?.readRecord().catch(() => null);
    const legs = record?.tracksLegs === true ? record.devices.filter(isComplete) : [];
    if (survivors === null || legs.length < 2 || !(await survivors.areAlive(legs))) return;
    const hasFailed = legs.some(({ deviceNumber }) => failures.unsound.includes(deviceNumber ?? ''));
    if (survivors.areLettersReliable && !hasFailed) facts.former = { ...facts.former, isOnRecord: true };
  };
  return new EndCheck({
    isDue: () => labelled !== undefined && facts.isHeld && !isInherited,
    check,
    msMax: STATUS_MS_MAX,
    reply,
    whenServed,
  });
}
