import { hex32 } from '@dmlog/base';
import { leasedRuns, markedRuns, Presence } from '@dmlog/cluster/internal';
import type { ClusterStatus } from '@dmlog/control';
import type { ReplicaHost } from './replica-host.js';

const PRESENCE_NAMES = {
  [Presence.LIVE]: 'live',
  [Presence.SUSPENDED]: 'suspended',
  [Presence.ABSENT]: 'absent',
} as const;

/** The status of this node's replica of a clustered log. */
export function clusterStatusOf({
  replica,
  connection,
  times,
  fence,
  coordinator,
  standby,
  doubt,
}: ReplicaHost): ClusterStatus {
  const { member, state, image } = replica;
  const nodes = [...(state?.nodes.values() ?? [])].sort((a, b) => a.nodeId - b.nodeId);
  return {
    nodeId: member?.self.nodeId ?? null,
    ring: member === null ? null : { nodeId: member.ring.nodeId, seq: member.ring.seq },
    quorate: member?.quorate === true,
    phase: member?.phase ?? 'none',
    mirror: replica.mirror,
    refusal: replica.refusal ?? doubt,
    position: state?.position ?? 0,
    digest: state === null ? null : hex32(state.hash.high) + hex32(state.hash.low),
    writer: member === null || member.writer === 0 ? null : member.writer,
    // Infinite: alone in the group, where everything is committed at once.
    committed: member === null || !Number.isFinite(member.committed) ? null : member.committed,
    members: nodes.map((node) => ({
      nodeId: node.nodeId,
      bootId: node.bootId,
      presence: PRESENCE_NAMES[node.presence],
      marks: node.marks.count,
      leases: node.leases.length,
      markedRuns: markedRuns(node),
      leasedRuns: leasedRuns(node),
    })),
    needReload: [...(state?.needReload ?? [])].sort((a, b) => a - b),
    staleCount: state?.suspect.count ?? 0,
    givenUpCount: state?.givenUp.count ?? 0,
    keepsImage: image?.buffer != null,
    waitingMessages: connection.waitingCount,
    joinSeconds: times.joinSeconds,
    snapshotSeconds: times.snapshotSeconds,
    vanished: connection.vanished,
    legsOff:
      coordinator === null
        ? 'its log is in memory, or this daemon is configured so'
        : (coordinator.directive?.off ?? null),
    legTrouble: coordinator?.trouble ?? null,
    ...(coordinator?.directive?.halt == null ? {} : { changesLegs: true }),
    ...(coordinator?.hasUnverifiedTable === true ? { hasUnverifiedTable: true } : {}),
    ...(standby?.outage == null ? {} : { logOutage: standby.outage }),
    fencing: fence !== null,
    unfenced: fence?.unfenced ?? [],
    counters: { ...(member?.counters ?? {}) },
  };
}
