/** The cluster that this node is in, as corosync reports it. */

import { errorText } from '@dmlog/base';
import { SHELLS } from '@dmlog/device-mapper/internal';
import { type Cluster, type ClusterClaim, claimOf, whyOtherCluster } from '@dmlog/legs/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { MirrorEnvironment } from '../environment/environment.js';

const COROSYNC_MS_MAX = 10_000;

/** The name and the first address of each node in the output of corosync-cmapctl. */
function nodesIn(keys: string): string[] {
  const nodes = new Map<string, string[]>();
  for (const [, index = '', key, value] of keys.matchAll(
    /^nodelist\.node\.(\d+)\.(name|ring0_addr) \(str\) = (.*)$/gm,
  ))
    nodes.set(index, [...(nodes.get(index) ?? []), `${key}=${value}`]);
  return [...nodes.values()].map((fields) => fields.sort().join(' '));
}

/** @throws CommandFailure if corosync does not answer. */
async function ownCluster({ clusterName }: MirrorEnvironment): Promise<Cluster> {
  if (clusterName === undefined) return { name: '', nodes: [] };
  const keys = await SHELLS.run('corosync-cmapctl', ['nodelist.node.'], { timeoutMs: COROSYNC_MS_MAX }).catch(
    (cause: unknown) => {
      throw new CommandFailure(
        ExitCode.NOT_DONE,
        `corosync does not report which cluster this node is in: ${errorText(cause).trim()}`,
        { cause },
      );
    },
  );
  return { name: await clusterName(), nodes: nodesIn(keys) };
}

export const ownClaim = async (environment: MirrorEnvironment): Promise<ClusterClaim> =>
  claimOf(await ownCluster(environment));

/** Why this node must leave the mirror to another cluster, or null. */
export async function whyForeign(
  label: ClusterClaim,
  environment: MirrorEnvironment,
): Promise<string | null> {
  const { cluster = '', clusterNodes = [] } = label;
  return cluster === '' && clusterNodes.length === 0
    ? null
    : whyOtherCluster(label, await ownCluster(environment));
}
