import { parseJson } from '@dmlog/base';
import { Topic } from '@dmlog/cluster/internal';
import * as z from 'zod';
import type { LogDevices } from '../../devices/opened-store.js';
import type { ReplicaHandle } from '../fencing/gate.js';

const EpochNote = z.object({ epoch: z.number().int(), tag: z.string() });

/**
 * Connects the log devices of a clustered mirror with its group. The writer changes their members. All nodes
 * announce the last epoch, so that a new writer refuses an outdated copy even if it reaches no other.
 */
export class SharedCopies {
  readonly #host: ReplicaHandle;
  readonly #devices: LogDevices;
  #revision = -1;

  constructor(host: ReplicaHandle, devices: LogDevices) {
    this.#host = host;
    this.#devices = devices;
    const { controls } = host.replica;
    const { joinRefusal } = controls;
    controls.notes.publish(Topic.LOG_COPIES, devices.roll.settled ?? {});
    controls.joinRefusal = (nodeId) =>
      this.#hasAnchor(nodeId)
        ? joinRefusal(nodeId)
        : 'the log has several devices now: take the mirror down and up';
  }

  /** A table of this replica is in use. */
  use(): void {
    const { replica } = this.#host;
    this.#devices.onLook = () => this.#afterPoll();
    this.#devices.mayHaveSecond = () =>
      replica.state !== null && [...replica.state.nodes.keys()].every((nodeId) => this.#hasAnchor(nodeId));
  }

  /** Call it after each step of the replica. */
  afterStep(): void {
    const { notes } = this.#host.replica.controls;
    if (notes.revision === this.#revision) return;
    this.#revision = notes.revision;
    for (const text of notes.received(Topic.LOG_COPIES).values()) {
      const settled = parseJson(EpochNote, text);
      if (settled !== null) this.#devices.roll.hear(settled);
    }
  }

  /** A table that was made before the log got its second device would write the first one alone. */
  #hasAnchor(nodeId: number): boolean {
    return this.#host.replica.controls.notes.received(Topic.LOG_COPIES).has(nodeId);
  }

  #afterPoll(): void {
    const { image, controls } = this.#host.replica;
    const { settled, isDue } = this.#devices.roll;
    if (settled !== null) controls.notes.publish(Topic.LOG_COPIES, settled);
    // The members change with a write. A writer that is busy is asked again at the next poll.
    if (isDue && image?.isQuiet === true) image.buffer?.hasNewHeader();
    this.#host.wake();
  }
}
