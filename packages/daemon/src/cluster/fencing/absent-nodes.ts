import { errorText, POLL_MS, waitUntil } from '@dmlog/base';
import type { Replica } from '@dmlog/cluster';
import type { Logger } from '../../base/logging.js';

/** After a power cut the nodes boot at different speeds. */
const JOIN_MS_MAX = 10_000;

/** Lists all nodes of corosync's configuration, running or not. */
export type ListNodes = () => Promise<readonly number[]>;

export interface ClusterNodes {
  /** Null: they cannot be listed. */
  readonly listNodes: ListNodes | null;
  /** A cluster manager fences absent nodes before it starts a mirror. */
  readonly fencesBeforeStart?: boolean;
}

/**
 * The configured nodes that stay outside the ring while this node founds the log. Empty if another node founds it
 * meanwhile. Never rejects.
 */
export async function findAbsentNodes(
  { uuid, replica }: { readonly uuid: string; readonly replica: Replica },
  listNodes: ListNodes,
  logger: Logger,
): Promise<number[]> {
  const nodes = await listNodes().catch((error: unknown) => {
    logger.warn(
      { uuid },
      `the resync does not wait for the fencing of absent nodes, because they cannot be listed: ${errorText(error)}`,
    );
    return [];
  });
  const absent = (): number[] => {
    const { member } = replica;
    return member?.phase === 'founding' ? nodes.filter((nodeId) => !member.ringNodes.includes(nodeId)) : [];
  };
  await waitUntil(() => absent().length === 0, JOIN_MS_MAX, POLL_MS.peer);
  return absent();
}
