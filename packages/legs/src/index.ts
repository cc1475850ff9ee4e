/**
 * Pure decisions about a mirror's legs: which disks are its legs, which leg may be a source, and when a leg
 * that keeps failing stays out.
 *
 * @packageDocumentation
 */

export {
  type ChosenLegs,
  chooseLegs,
  type LegMatch,
  matchOf,
  recordAfterBareUse,
  recordWithout,
} from './choose-legs.js';
export { type FlapState, legFailed, legSeen, NO_FLAPS } from './failover/flap-backoff.js';
export { staleReason } from './messages.js';
