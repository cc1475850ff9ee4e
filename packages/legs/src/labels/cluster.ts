/** Which cluster may start a clustered mirror. Two clusters do not see each other's marks. Pure. */

import { crc32 } from '@dmlog/bitmap';
import { CLUSTER_NODES_MAX, clusterInLabel, type Label } from './label.js';

export interface Cluster {
  /** Empty: it has none. */
  readonly name: string;
  /** What identifies each configured node, whether it runs or not. */
  readonly nodes: readonly string[];
}

export type ClusterClaim = Pick<Label, 'cluster' | 'clusterNodes'>;

const digestOf = (node: string): number => crc32(new TextEncoder().encode(node)) || 1;

/** What the labels of this cluster's mirrors record. */
export const claimOf = ({ name, nodes }: Cluster): Required<ClusterClaim> => ({
  cluster: clusterInLabel(name),
  clusterNodes: nodes.slice(0, CLUSTER_NODES_MAX).map(digestOf),
});

/**
 * Why the labels are those of another cluster, or null. Nodes come and go, so the cluster needs only most of those
 * in the labels, or half of them with the first. Two clusters without a common node cannot both have that.
 */
export function whyOtherCluster(
  { cluster = '', clusterNodes = [] }: ClusterClaim,
  own: Cluster,
): string | null {
  const name = clusterInLabel(own.name);
  if (cluster !== '' && cluster !== name) {
    const here = name === '' ? 'corosync names no cluster here' : `this node is in ${name}`;
    return `it belongs to the cluster ${cluster}, and ${here}`;
  }
  const digests = own.nodes.map(digestOf);
  const common = clusterNodes.filter((node) => digests.includes(node));
  const lead = 2 * common.length - clusterNodes.length;
  if (lead > 0 || (lead === 0 && common[0] === clusterNodes[0])) return null;
  return `it belongs to a cluster with other nodes: corosync's nodelist here has ${common.length} of the ${clusterNodes.length} in its labels`;
}
