import { parseJson } from '@dmlog/base';
import * as z from 'zod';
import type { RuntimeRecord } from '../../state/runtime-record.js';

const Kept = z.object({
  sectors: z.number(),
  /** The nodes that were halted for the growth. Null: this node has resumed its mirror since. */
  halted: z.array(z.number()).nullable(),
});

/** A replica as the other replicas of its log see it. */
export interface SizedReplica {
  readonly sectors: number;
  wake(): void;
}

/**
 * The length that this node follows. A log has a replica for each length of its tables, and only the replica of
 * this length takes part in the group. It outlives the daemon.
 */
export class MirrorLength {
  /** The group has refused this node, or may have ended a growth without it. The record has to be read first. */
  isInDoubt: boolean;
  readonly #replicas = new Set<SizedReplica>();
  readonly #file: RuntimeRecord | null;
  readonly #onUnused: () => void;
  #kept: z.infer<typeof Kept> | null;

  constructor(file: RuntimeRecord | null, onUnused: () => void) {
    this.#file = file;
    this.#onUnused = onUnused;
    this.#kept = parseJson(Kept, file?.read());
    this.isInDoubt = this.halted !== null;
  }

  /** Null: clusterd has never changed the length. */
  get sectors(): number | null {
    return this.#kept?.sectors ?? null;
  }

  /** Null unless a growth is under way. */
  get halted(): readonly number[] | null {
    return this.#kept?.halted ?? null;
  }

  /** A growth is under way, and no table has the length to follow. */
  get lacksReplica(): boolean {
    return this.halted !== null && ![...this.#replicas].some(({ sectors }) => sectors === this.sectors);
  }

  get isUnused(): boolean {
    return this.#replicas.size === 0;
  }

  follow(sectors: number, halted: readonly number[] | null): void {
    this.#kept = { sectors, halted: halted && [...halted] };
    this.#file?.write(this.#kept);
    this.wakeAll();
  }

  add(replica: SizedReplica): void {
    this.#replicas.add(replica);
  }

  /** `isGone`: the kernel has no table of that length any more. */
  remove(replica: SizedReplica, isGone: boolean): void {
    if (!this.#replicas.delete(replica)) return;
    if (isGone && this.lacksReplica) this.wakeAll();
    if (!this.isUnused) return;
    if (isGone && this.#kept !== null) this.#file?.write(null);
    this.#onUnused();
  }

  /** The caller may be in a step of its replica. */
  wakeAll(): void {
    queueMicrotask(() => {
      for (const replica of this.#replicas) replica.wake();
    });
  }
}

/** Returns a function that gives all replicas of a log the same {@link MirrorLength}. */
export function mirrorLengths(
  fileOf: (uuid: string) => RuntimeRecord | null,
): (uuid: string) => MirrorLength {
  const lengths = new Map<string, MirrorLength>();
  return (uuid) => {
    const length = lengths.get(uuid) ?? new MirrorLength(fileOf(uuid), () => lengths.delete(uuid));
    lengths.set(uuid, length);
    return length;
  };
}
