/** How all nodes agree to do without the image, and to trust it again (docs/internals/failover.md). Pure. */
import * as z from 'zod';
import { MirrorLegsSchema } from '../failover/shared-legs.js';

/** The note that each node sends. */
export const OutageVote = z.object({
  /**
   * Only the writer sets this. `current`: the image lacks nothing. `agreeing`, `memory`, `held`: it fails.
   */
  image: z.enum(['current', 'agreeing', 'memory', 'held']).nullable(),
  /** The identity of the sender's log device. Empty: unknown. */
  device: z.string(),
  /** Why writes are `held`. */
  why: z.string().nullable(),
  /** The key of the legs with which this node would go on. */
  offers: z.string().nullable(),
  /** Those legs, for a daemon that has just started. */
  legs: MirrorLegsSchema.nullable(),
  /** The sender's state file is on stable media, and stays until all nodes have granted its removal. */
  promises: z.boolean(),
  /** The sender wants to remove its state file. Each request has a new name. */
  asks: z.string().nullable(),
  /** Requests that the sender has received while it relied on no promise. */
  grants: z.array(z.string()),
});
export type OutageVote = z.infer<typeof OutageVote>;

export const NO_VOTE: OutageVote = {
  image: null,
  device: '',
  why: null,
  offers: null,
  legs: null,
  promises: false,
  asks: null,
  grants: [],
};

/** What a node that takes part in a ring with quorum knows at one moment. */
export interface OutageView {
  /** All nodes that could ever start the mirror. Null: unknown. */
  readonly nodes: readonly number[] | null;
  readonly writer: number;
  /** The latest vote of each member. */
  readonly votes: ReadonlyMap<number, OutageVote>;
  /** The key of the mirror's legs. Null: they are unknown, or may be changing. */
  readonly key: string | null;
  /** `written`: by this process, and no removal has begun since. */
  readonly file: 'none' | 'found' | 'written';
}

export interface OutageStep {
  readonly vote: Omit<OutageVote, 'image' | 'device' | 'why' | 'legs'>;
  /** What to do with this node's file. */
  readonly task: 'write' | 'remove' | null;
  /** Why this node must not do without the image. Null: it may. */
  readonly obstacle: string | null;
}

export const isLogFailing = (vote: OutageVote | undefined): boolean =>
  vote?.image != null && vote.image !== 'current';

/**
 * One node's part. Invariant: while any node is sealed, every node has its file. A node is sealed only by the
 * latest vote of each node, so after a grant only by a newer promise. That needs no order among senders.
 */
export class OutageAgreement {
  readonly #newName: () => string;
  #isNeeded = false;
  /** The key under which all nodes have promised. It holds when some of them leave. */
  #sealed: string | null = null;
  #request: string | null = null;

  constructor(newName: () => string) {
    this.#newName = newName;
  }

  /** This node is out of the group, and may miss a change of legs. */
  leave(): void {
    this.#sealed = null;
  }

  step(view: OutageView): OutageStep {
    const { nodes, votes, key, file } = view;
    const received = [...votes.values()];
    const all = (test: (vote: OutageVote) => boolean): boolean =>
      nodes?.every((nodeId) => votes.has(nodeId) && test(votes.get(nodeId) as OutageVote)) === true;
    const ofWriter = votes.get(view.writer);
    const isCurrent = ofWriter?.image === 'current';
    this.#isNeeded = isLogFailing(ofWriter) || (this.#isNeeded && !isCurrent);

    const offers = this.#isNeeded ? key : null;
    const promises = offers !== null && file === 'written';
    const isSealed = this.#sealed === offers || all((vote) => vote.promises && vote.offers === offers);
    this.#sealed = promises && isSealed ? offers : null;

    this.#request = isCurrent && file !== 'none' ? (this.#request ?? this.#newName()) : null;
    const asks = this.#request;
    const grants = this.#isNeeded ? [] : received.flatMap((vote) => vote.asks ?? []);
    const step = { vote: { offers, promises, asks, grants }, obstacle: this.#obstacle(view) };
    // The writer reports on its own log device, and a table may name another one.
    const isOneDevice = new Set(received.flatMap(({ device }) => device || [])).size <= 1;
    if (asks !== null && isOneDevice && all((vote) => vote.grants.includes(asks)))
      return { ...step, task: 'remove' };
    // Where a node never takes part, a file could never be removed.
    const isOfUse = received.some((vote) => vote.promises) || all((vote) => vote.offers === offers);
    return { ...step, task: offers !== null && !promises && isOfUse ? 'write' : null };
  }

  #obstacle({ nodes, votes, key }: OutageView): string | null {
    if (key === null) return 'the legs are changing or unknown, or clusterd does not manage them';
    for (const [nodeId, { offers }] of votes)
      if (offers !== null && offers !== key) return `node ${nodeId} knows of other legs`;
    if (this.#sealed !== null) return null;
    if (nodes === null) return 'corosync-cmapctl does not tell which nodes the cluster has';
    const away = nodes.find((nodeId) => votes.get(nodeId)?.offers == null);
    if (away !== undefined)
      return `node ${away} would use the outdated log: it is off, has not started the mirror, or its clusterd is older or does not manage legs`;
    const late = nodes.filter((nodeId) => votes.get(nodeId)?.promises !== true);
    return `node ${late.join(', ')} has not saved in its stateDir that the log is outdated`;
  }
}
