import { NO_POSITIONS, type Positions } from './messages.js';

/**
 * Tracks the positions that other members have acknowledged and that the image has reached. They decide which
 * changes cannot be lost any more (rule: flush means durable). Positions are of one history, in one ring.
 */
export class CommitTracker {
  /** The positions that the image is known to have reached. */
  disk: Positions = NO_POSITIONS;
  /** The positions that the image has reached through this member's own writes. */
  ownDisk: Positions = NO_POSITIONS;
  readonly #acknowledged = new Map<number, number>();

  /** The node has applied everything up to `position`. */
  acknowledge(nodeId: number, position: number): void {
    if (position > (this.#acknowledged.get(nodeId) ?? 0)) this.#acknowledged.set(nodeId, position);
  }

  drop(nodeId: number): void {
    this.#acknowledged.delete(nodeId);
  }

  dropAll(): void {
    this.#acknowledged.clear();
  }

  /** The history was replaced: nothing is known of its image. */
  newHistory(): void {
    this.disk = NO_POSITIONS;
    this.ownDisk = NO_POSITIONS;
  }

  writerReported(positions: Positions): void {
    this.disk = {
      marks: Math.max(this.disk.marks, positions.marks),
      clears: Math.max(this.disk.clears, positions.clears),
      failed: positions.failed,
    };
  }

  /**
   * Changes up to this position are known to another member, unless this member is `alone`. They are on the
   * image too, if there is one.
   */
  committed(alone: boolean, hasImage: boolean): number {
    let elsewhere = alone ? Number.POSITIVE_INFINITY : 0;
    for (const position of this.#acknowledged.values()) if (position > elsewhere) elsewhere = position;
    return hasImage ? Math.min(elsewhere, this.disk.marks) : elsewhere;
  }
}
