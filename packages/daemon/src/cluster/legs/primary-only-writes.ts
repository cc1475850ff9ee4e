import type { Replica } from '@dmlog/cluster';
import { type AheadFacts, directiveKey, isFirstAhead, mayWriteAll, trustsOthers } from '@dmlog/legs/internal';
import type { LegFollower } from './follower.js';

/** `isAgreed`: all nodes go on without the log device, and have noted that only the first leg counts. */
type Heard = Pick<AheadFacts, 'order' | 'reports'> & { readonly isAgreed: boolean };

/** Lets this node's kernel acknowledge no write that a leg lacks which counts as complete. */
export function steerWrites(
  replica: Replica,
  follower: LegFollower,
  { order, reports, isAgreed }: Heard,
): void {
  const { state, steering, image, mirror, isReturning } = replica;
  const { followed, report } = follower;
  const isInherited = followed === null && (mirror === 'live' || isReturning);
  const facts: AheadFacts = {
    givenUp: state?.givenUp.count ?? 0,
    work: state?.work.count ?? 0,
    order,
    reports,
    isUnsure: isInherited || image?.outage.isOutdated === true,
  };
  const wasAhead = report.isAhead === true;
  report.isAhead = state === null ? wasAhead : isFirstAhead(wasAhead, facts);
  const writesAll = !report.isAhead && mayWriteAll(facts);
  const isUnrecorded = order === null || (order.off === null && trustsOthers(order.legs));
  steering.holdsOneLeg = isUnrecorded && !(report.isAhead && isAgreed) && !writesAll;
  steering.failsFlush = follower.missesLeg(directiveKey(order));
  // A write to one leg would need no FLUSH.
  steering.writesAllLegs = writesAll || steering.failsFlush;
}
