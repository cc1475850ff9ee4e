/**
 * A dirty log replicated over an ordered group of nodes (docs/internals/cluster-protocol.md).
 *
 * `ReplicatedState` is what all members agree on, `Member` keeps it equal over every change of the group,
 * `Replica` is one node's part of the log, and `ClusteredLog` answers a kernel from that. All are pure state
 * machines; groups are in `group/`: the contract, a simulation, and corosync.
 *
 * @packageDocumentation
 */

export { ReplicatedState } from './agreed/state.js';
export { ClusterEffects } from './cluster-effects.js';
export * from './deprecated.js';
export { type SimulationChances, TAME_NETWORK, WILD_NETWORK } from './group/chances.js';
export {
  type GroupHandlers,
  type GroupMember,
  type JoinedMember,
  type JoinGroup,
  JoinReason,
  LeaveReason,
  type LeftMember,
  type OrderedGroup,
  RING_SEQ_STEP,
  type RingId,
} from './group/contract.js';
export { type CorosyncGroupOptions, corosyncGroup } from './group/corosync.js';
export { SimulatedMember } from './group/member.js';
export type { SimulatedNetworkInit } from './group/network.js';
export { SimulatedNetwork } from './group/network.js';
export { KeptReplica, keptReplicaBytes } from './kept/kept-replica.js';
export { Member } from './membership/member.js';
export type { MemberInit, MemberListener } from './membership/member-types.js';
export { MESSAGE_VERSION } from './membership/messages.js';
export { ClusteredLog } from './node/clustered-log.js';
export { Replica } from './node/replica.js';
export type { ReplicaInit } from './node/replica-core.js';
