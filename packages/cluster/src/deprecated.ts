/** Names that a release has exported, and that are no part of this package's API any more. They stay. */

export {
  /** @deprecated Internal. */
  LEASE_MAX,
} from './agreed/leases.js';
export {
  /** @deprecated Internal. */
  type NodeState,
  /** @deprecated Internal. */
  Presence,
} from './agreed/node-state.js';
export {
  /** @deprecated Internal. */
  type InclusiveRun as RegionRun,
  /** @deprecated Internal. */
  leasedRuns,
  /** @deprecated Internal. */
  markedRuns,
} from './agreed/region-runs.js';
export {
  /** @deprecated Internal. */
  checkGroupName,
  /** @deprecated Internal. */
  GROUP_NAME_CHARACTERS_MAX,
} from './group/contract.js';
export {
  /** @deprecated Internal. */
  SimulationCounters,
} from './group/counters.js';
export type {
  /** @deprecated Internal. */
  MemberState,
} from './group/member.js';
export type {
  /** @deprecated Internal. */
  SimulatedJoinOptions,
} from './group/network.js';
export {
  /** @deprecated Internal. */
  ImageWriter,
} from './image/image-writer.js';
export type {
  /** @deprecated Internal. */
  MirrorState,
} from './kept/kept-replica.js';
export type {
  /** @deprecated Internal. */
  MemberCounters,
  /** @deprecated Internal. */
  MemberPhase,
} from './membership/member-types.js';
export type {
  /** @deprecated Internal. */
  Geometry,
} from './membership/messages.js';
export {
  /** @deprecated Internal. */
  Notes,
  /** @deprecated Internal. */
  Topic,
} from './membership/notes.js';
export {
  /** @deprecated Internal. */
  doubtLacking,
  /** @deprecated Internal. */
  doubtRegions,
  /** @deprecated Internal. */
  retireTable,
} from './node/leg-changes.js';
export {
  /** @deprecated Internal. */
  ReplicaControls as Steering,
} from './node/replica-controls.js';
export {
  /** @deprecated Internal. */
  warmUpCluster as rehearse,
} from './node/warm-up.js';
