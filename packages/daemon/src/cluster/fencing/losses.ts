import * as z from 'zod';

const Count = z.number().int().min(0);

/** For each node: its id, the number of its last loss, and that of the last loss that is settled. */
export const LossList = z.array(z.tuple([Count, Count, Count]));
export type LossList = z.infer<typeof LossList>;

/** A node that may still write. */
export interface OpenLoss {
  readonly nodeId: number;
  readonly number: number;
}

/**
 * The nodes that one log has lost, and which of them cannot write any more. Pure. Both numbers of a node only
 * grow, so lists merge in any order, and a confirmation never covers a later loss.
 */
export class Losses {
  /** Grows with each change. */
  revision = 0;
  readonly #nodes = new Map<number, readonly [lost: number, settled: number]>();

  get list(): LossList {
    return [...this.#nodes].sort(([a], [b]) => a - b).map(([nodeId, numbers]) => [nodeId, ...numbers]);
  }

  get open(): OpenLoss[] {
    return this.list.flatMap(([nodeId, number, settled]) => (number > settled ? [{ nodeId, number }] : []));
  }

  /** Returns the number of the loss: that of its ring, unless corosync has begun to count anew. */
  lose(nodeId: number, ringSeq: number): number {
    const [lost, settled] = this.#nodes.get(nodeId) ?? [0, 0];
    const number = lost === ringSeq && settled < lost ? lost : Math.max(ringSeq, lost + 1);
    this.merge([[nodeId, number, 0]]);
    return number;
  }

  settle({ nodeId, number }: OpenLoss): void {
    this.merge([[nodeId, number, number]]);
  }

  merge(list: LossList): void {
    for (const [nodeId, lost, settled] of list) {
      const [knownLost, knownSettled] = this.#nodes.get(nodeId) ?? [0, 0];
      if (lost <= knownLost && settled <= knownSettled) continue;
      this.#nodes.set(nodeId, [Math.max(lost, knownLost), Math.max(settled, knownSettled)]);
      this.revision++;
    }
  }
}
