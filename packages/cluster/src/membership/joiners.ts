/** A life of a member that was promised a snapshot of the state. */
export interface Joiner {
  readonly nodeId: number;
  readonly nonce: number;
}

export const NO_JOINERS: readonly Joiner[] = [];

/**
 * Members that may have a snapshot of the state, and whose READY was not applied here yet. The state does not
 * know them, and each of them may have gone on with it. A node that dies or is cut off before it hears of
 * that has to ask them.
 */
export class Joiners {
  /** Another list after each change, so that the owner of a copy sees whether it is up to date. */
  all: readonly Joiner[] = NO_JOINERS;

  add({ nodeId, nonce }: Joiner): void {
    if (this.all.some((one) => one.nodeId === nodeId && one.nonce === nonce)) return;
    this.all = [...this.all, { nodeId, nonce }];
  }

  clear(): void {
    this.all = NO_JOINERS;
  }

  /**
   * The node is no joiner any more. Either its READY was applied, and the state knows it. Or its leave was
   * ordered first, and it will never go on.
   */
  settle(nodeId: number): void {
    if (this.all.some((one) => one.nodeId === nodeId))
      this.all = this.all.filter((one) => one.nodeId !== nodeId);
  }
}
