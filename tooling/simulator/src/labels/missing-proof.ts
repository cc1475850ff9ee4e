import type { LabelHost } from './host.js';
import type { OperatorSite } from './operator.js';

/** What is not known, and how to start all the same. */
const EXPLANATION = /no witness shows whether the mirror ran on it alone.*dmlogctl up --force/;

/**
 * Whether a daemon waits as it has to (rule: a lone leg needs a witness). The world must show that the daemon has lost
 * its state or its peers, and that a leg and the witness were out of reach. The daemon must have told the operator.
 */
export function awaitsProof({ parameters, harm, ledger, hosts, legs }: OperatorSite): boolean {
  const lacksWitness = parameters.witness === 'none' || harm.isWitnessHarmed;
  const lacksLeg = ledger.isLeavingLegDead || legs.some(({ worksForAll }) => !worksForAll);
  return lacksWitness && lacksLeg && (ledger.isStateLost || harm.hasLostPeers) && hosts.some(hasExplained);
}

const hasExplained = ({ daemon }: LabelHost): boolean =>
  daemon !== null && [...daemon.errors].some((text) => EXPLANATION.test(text));
