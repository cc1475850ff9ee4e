import type { Replica } from '@dmlog/cluster';
import { type AheadFacts, directiveKey, isFirstAhead, mayWriteAll, trustsOthers } from '@dmlog/legs/internal';
import type { LegFollower } from './follower.js';

/** `isAgreed`: all nodes go on without the log device, and have recorded that only the first leg counts. */
type GroupView = Pick<AheadFacts, 'directive' | 'reports'> & { readonly isAgreed: boolean };

/** Keeps this node's kernel from acknowledging a write that misses a leg which counts as complete. */
export function restrictWrites(
  replica: Replica,
  follower: LegFollower,
  { directive, reports, isAgreed }: GroupView,
): AheadFacts {
  const { state, controls, image, mirror, parameters } = replica;
  const { report } = follower;
  const isUnchecked = (follower.state.followed ?? follower.admitted) === null;
  // Every daemon that serves a labelled mirror follows directives.
  const isInherited = isUnchecked && mirror === 'live' && parameters.labelled !== true;
  const facts: AheadFacts = {
    givenUp: state?.givenUp.count ?? 0,
    work: state?.work.count ?? 0,
    directive,
    reports,
    isUnsure: isInherited || image?.outage.isOutdated === true,
    copiesByDaemon: controls.copiesByDaemon,
  };
  const wasAhead = report.isAhead === true;
  report.isAhead = state === null ? wasAhead : isFirstAhead(wasAhead, facts);
  const writesAll = !report.isAhead && mayWriteAll(facts);
  const isUnrecorded = directive === null || (directive.off === null && trustsOthers(directive.legs));
  controls.holdsOneLeg = isUnrecorded && !(report.isAhead && isAgreed) && !writesAll;
  controls.failsFlush = follower.state.missesLeg(directiveKey(directive));
  // Queries wait for the directive, which says whether a leg lacks their region.
  const awaitsLegs = directive === null && replica.operational && parameters.labelled === true;
  // A write to one leg would need no FLUSH.
  controls.writesAllLegs = writesAll || (controls.failsFlush && !awaitsLegs);
  controls.readsAnyLeg = !report.isAhead && mayWriteAll({ ...facts, copiesByDaemon: false });
  return facts;
}
