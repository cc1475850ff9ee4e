import { NO_POSITIONS, type Positions } from './messages.js';

/**
 * What this member knows of other members and of the image. That tells which changes cannot get lost any more
 * (rule: flush means durable). Positions are of one history, in one ring.
 */
export class CommitTracker {
  /** What the image has for certain. */
  disk: Positions = NO_POSITIONS;
  /** What the image has, by this member's own writes. */
  ownDisk: Positions = NO_POSITIONS;
  readonly #stated = new Map<number, number>();

  /** The node has applied everything up to `position`. */
  state(nodeId: number, position: number): void {
    if (position > (this.#stated.get(nodeId) ?? 0)) this.#stated.set(nodeId, position);
  }

  drop(nodeId: number): void {
    this.#stated.delete(nodeId);
  }

  dropAll(): void {
    this.#stated.clear();
  }

  /** The history was replaced: nothing is known of its image. */
  newHistory(): void {
    this.disk = NO_POSITIONS;
    this.ownDisk = NO_POSITIONS;
  }

  writerSays(positions: Positions): void {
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
    for (const position of this.#stated.values()) if (position > elsewhere) elsewhere = position;
    return hasImage ? Math.min(elsewhere, this.disk.marks) : elsewhere;
  }
}
