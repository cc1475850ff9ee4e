/** Two clusters do not see each other's marks. So the labels of a clustered mirror name the one that may start it. */

import { clusterInLabel, type Label } from '@dmlog/legs/internal';
import type { MirrorEnvironment } from '../environment/environment.js';

export const ownCluster = async ({ clusterName }: MirrorEnvironment): Promise<string> =>
  clusterInLabel((await clusterName?.()) ?? '');

/** Why this node must leave the mirror to another cluster, or null. */
export async function whyForeign(
  { cluster = '' }: Label,
  environment: MirrorEnvironment,
): Promise<string | null> {
  const own = cluster === '' ? '' : await ownCluster(environment);
  if (own === cluster) return null;
  const here = own === '' ? 'corosync names no cluster here' : `this node is in ${own}`;
  return `it belongs to the cluster ${cluster}, and ${here}`;
}
