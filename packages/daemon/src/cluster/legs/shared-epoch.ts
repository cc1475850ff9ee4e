import { parseJson } from '@dmlog/base';
import { Topic } from '@dmlog/cluster/internal';
import type { Epoch, EpochStore } from '@dmlog/legs/internal';
import { openEpochStore, StoredEpoch, storedEpochOf } from '../../state/epoch-store.js';
import type { RuntimeRecord } from '../../state/runtime-record.js';
import type { ReplicaHandle } from '../fencing/gate.js';

/**
 * The newest epoch of a labelled mirror that any node has reached. A new writer may reach only a leg that has
 * left, and whose label does not show that (rule: dropping a copy starts an epoch).
 */
export class SharedEpoch implements EpochStore {
  reached: Epoch | null = null;
  readonly #host: Pick<ReplicaHandle, 'replica' | 'wake'>;
  readonly #record: RuntimeRecord | null;
  readonly #saved: EpochStore | null;
  #revision = -1;

  /** See {@link openEpochStore}. */
  constructor(
    host: Pick<ReplicaHandle, 'replica' | 'wake'>,
    record: RuntimeRecord | null,
    isRestored: boolean,
  ) {
    this.#host = host;
    this.#record = record;
    this.#saved = record && openEpochStore(record, isRestored);
    this.#advance(this.#saved?.reached ?? null);
  }

  /** The note goes out before the end of the write is reported, or the writer's role passed on. */
  keep(epoch: Epoch): void {
    if (this.#advance(storedEpochOf(epoch))) this.#host.wake();
  }

  /** Call it after each step of the replica. */
  afterStep(): void {
    const { notes } = this.#host.replica.controls;
    if (notes.revision === this.#revision) return;
    this.#revision = notes.revision;
    for (const text of notes.received(Topic.LOG_COPIES).values()) this.#advance(parseJson(StoredEpoch, text));
  }

  /** The kernel has no table of the log any more. */
  discard(): void {
    this.#record?.write(null);
  }

  /** Each node repeats the epoch, so that it outlives the writer. True if it is new. */
  #advance(epoch: Epoch | null): boolean {
    if (epoch === null || epoch.settled <= (this.reached?.settled ?? 0)) return false;
    this.reached = epoch;
    this.#saved?.keep(epoch);
    this.#host.replica.controls.notes.publish(Topic.LOG_COPIES, epoch);
    return true;
  }
}
