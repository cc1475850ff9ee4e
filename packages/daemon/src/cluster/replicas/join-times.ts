import type { Replica } from '@dmlog/cluster';

type Member = NonNullable<Replica['member']>;

/** How long a node takes to be let into a group, and to take over the state there. */
export class JoinTimes {
  /** Duration of the last join, the transfer of the state included. */
  joinSeconds: number | null = null;
  /** Duration of the last snapshot, from its announcement on. */
  snapshotSeconds: number | null = null;
  /** When the group was asked to let this node in. Null while it takes part, or is not to. */
  #sinceMs: number | null = null;
  /** The snapshot that is on its way: its sender, and since when. */
  #snapshot: { readonly donor: number; readonly sinceMs: number } | null = null;
  #snapshotsTaken = 0;

  get isJoining(): boolean {
    return this.#sinceMs !== null;
  }

  begin(): void {
    this.#sinceMs = performance.now();
  }

  end(): void {
    this.#sinceMs = null;
  }

  /**
   * Call after every request and message. Returns the milliseconds of a join that has just ended, or null.
   */
  afterStep(member: Member | null): number | null {
    const joinMs = member?.phase === 'active' ? this.#recordJoined() : null;
    this.#trackSnapshot(member);
    return joinMs;
  }

  #recordJoined(): number | null {
    if (this.#sinceMs === null) return null;
    this.joinSeconds = (performance.now() - this.#sinceMs) / 1000;
    this.#sinceMs = null;
    return Math.round(this.joinSeconds * 1000);
  }

  /** The clock is asked only where a snapshot begins or ends. */
  #trackSnapshot(member: Member | null): void {
    const donor = member?.donor ?? 0;
    const taken = member?.counters.snapshotsTaken ?? 0;
    if (donor === (this.#snapshot?.donor ?? 0) && taken === this.#snapshotsTaken) return;
    const nowMs = performance.now();
    // A member that joins anew counts from 0.
    if (this.#snapshot !== null && taken > this.#snapshotsTaken)
      this.snapshotSeconds = (nowMs - this.#snapshot.sinceMs) / 1000;
    this.#snapshotsTaken = taken;
    if (donor === (this.#snapshot?.donor ?? 0)) return;
    this.#snapshot = donor === 0 ? null : { donor, sinceMs: nowMs };
  }
}
