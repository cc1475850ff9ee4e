/**
 * A dirty log replicated over an ordered group of nodes (docs/cluster-protocol.md).
 *
 * `ReplicatedState` is what all members agree on, `Member` keeps it equal over every change of the group,
 * `Replica` is one node's share in it, and `ClusteredLog` answers a kernel from that. All are pure state
 * machines; groups are in `group/`: the contract, a simulation, and corosync.
 *
 * @packageDocumentation
 */

export { leasedRuns, markedRuns, type RegionRun } from './agreed/holdings.js';
export { LEASE_MAX } from './agreed/leases.js';
export { type NodeState, Presence } from './agreed/node-state.js';
export { ReplicatedState } from './agreed/state.js';
export { ClusterEffects } from './cluster-effects.js';
export * from './group/index.js';
export { ImageWriter } from './image/image-writer.js';
export { KeptReplica, keptReplicaBytes } from './kept/kept-replica.js';
export type { MirrorState } from './kept/mirror-state.js';
export { Member } from './membership/member.js';
export type { MemberCounters, MemberInit, MemberListener, MemberPhase } from './membership/member-types.js';
export { type Geometry, MESSAGE_VERSION } from './membership/messages.js';
export { type Notes, Topic } from './membership/notes.js';
export { ClusteredLog } from './node/clustered-log.js';
export { doubtLacking, doubtRegions, retireTable } from './node/leg-changes.js';
export { rehearse } from './node/rehearsal.js';
export { Replica } from './node/replica.js';
export type { ReplicaInit } from './node/replica-core.js';
export type { Steering } from './node/steering.js';
