import { POLL_MS, parseJson, waitUntil } from '@dmlog/base';
import { Topic } from '@dmlog/cluster/internal';
import type { Epoch, EpochStore, ProposedEpoch } from '@dmlog/legs/internal';
import * as z from 'zod';
import { StoredEpoch, storedEpochOf } from '../../state/epoch-store.js';
import type { RuntimeRecord } from '../../state/runtime-record.js';
import type { FenceGate, ReplicaHandle } from '../fencing/gate.js';

/** A FLUSH waits for the confirmations, and the kernel repeats a request after 15 s. */
const CONFIRM_MS_MAX = 5000;

/** Also the runtime record. An older daemon omits `proposed`, and confirms nothing. */
const EpochNote = StoredEpoch.extend({
  proposed: z.object({ epoch: z.number(), tag: z.string() }).nullish(),
});
type EpochNote = Epoch & { readonly proposed?: ProposedEpoch | null | undefined };

interface EpochHost extends Pick<ReplicaHandle, 'replica' | 'wake'> {
  readonly fence: Pick<FenceGate, 'unfenced'> | null;
}

/**
 * The newest epochs of a labelled mirror that any node has reached or proposed. A new writer may reach only a leg that
 * has left, and whose label does not show that (rule: dropping a copy starts an epoch).
 */
export class SharedEpoch implements EpochStore {
  reached: Epoch | null = null;
  proposed: ProposedEpoch | null = null;
  readonly #host: EpochHost;
  readonly #record: RuntimeRecord | null;
  #revision = -1;

  /** @param isRestored false for a new table: its start may have been forced from an older leg. */
  constructor(host: EpochHost, record: RuntimeRecord | null, isRestored: boolean) {
    this.#host = host;
    this.#record = record;
    const saved = isRestored ? parseJson(EpochNote, record?.read() ?? '') : null;
    if (saved !== null) this.#advance(saved);
  }

  /** The note goes out before the end of the write is reported, or the writer's role passed on. */
  keep(epoch: Epoch): void {
    if (this.#advance(storedEpochOf(epoch))) this.#host.wake();
  }

  /** Daemons that are down are not waited for. They need a witness if they return without this node. */
  async propose(proposed: ProposedEpoch): Promise<boolean> {
    const { replica } = this.#host;
    if (this.reached !== null && this.#advance({ ...this.reached, proposed })) this.#host.wake();
    await waitUntil(() => replica.member === null || this.#isConfirmed(proposed), CONFIRM_MS_MAX, POLL_MS.io);
    return this.#isConfirmed(proposed);
  }

  /** Call it after each step of the replica. */
  afterStep(): void {
    const { revision } = this.#host.replica.controls.notes;
    if (revision === this.#revision) return;
    this.#revision = revision;
    for (const note of this.#notes) this.#advance(note);
  }

  /** The kernel has no table of the log any more. */
  discard(): void {
    this.#record?.write(null);
  }

  /** This node's own note is among them once it was delivered. */
  get #notes(): EpochNote[] {
    const texts = this.#host.replica.controls.notes.received(Topic.LOG_COPIES).values();
    return [...texts].flatMap((text) => parseJson(EpochNote, text) ?? []);
  }

  #isConfirmed({ tag }: ProposedEpoch): boolean {
    const { replica, fence } = this.#host;
    if (!replica.operational || (fence?.unfenced.length ?? 0) > 0) return false;
    const answers = this.#notes.filter(({ proposed }) => proposed !== undefined);
    return answers.length > 0 && answers.every(({ proposed }) => proposed?.tag === tag);
  }

  /** Each node repeats both epochs, so that they outlive the writer. True if one of them is new. */
  #advance({ proposed = null, ...reached }: EpochNote): boolean {
    const isReached = reached.settled > (this.reached?.settled ?? 0);
    const isProposed = (proposed?.epoch ?? 0) > (this.proposed?.epoch ?? 0);
    if (!isReached && !isProposed) return false;
    if (isReached) this.reached = reached;
    if (isProposed) this.proposed = proposed;
    const note = { ...this.reached, proposed: this.proposed };
    this.#record?.write(note);
    this.#host.replica.controls.notes.publish(Topic.LOG_COPIES, note);
    return true;
  }
}
