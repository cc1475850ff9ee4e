import { POLL_MS, parseJson, waitUntil } from '@dmlog/base';
import type { RingId } from '@dmlog/cluster';
import { Presence, readUpNodes, Topic } from '@dmlog/cluster/internal';
import * as z from 'zod';
import type { Logger } from '../../base/logging.js';
import type { RuntimeRecord } from '../../state/runtime-record.js';
import type { FenceGate, ReplicaHandle } from '../fencing/gate.js';
import type { Inquiry, NodeGroup } from './node-group.js';

const HOLD = 'unknown kernels';

/** Covers a restart of clusterd, or its start after corosync's. The kernel repeats a request after 15 s. */
const ANSWER_MS_MAX = 10_000;

const NodeIds = z.array(z.number());
/** Only daemons of the node group send it. `isInUse`: the sender's kernel does I/O without waiting for a RESUME. */
const KernelNote = z.object({ isInUse: z.boolean(), awaited: NodeIds });

interface UnknownKernelsInit {
  readonly host: Pick<ReplicaHandle, 'uuid' | 'replica' | 'wake'>;
  readonly group: NodeGroup;
  /** Null: fencing is off. */
  readonly fence: Pick<FenceGate, 'loseAbsentNodes'> | null;
  readonly kept: RuntimeRecord | null;
  readonly logger: Logger;
}

interface Question {
  readonly inquiry: Inquiry;
  /** The nodes that the state lacks, and that have not denied using the mirror. */
  readonly unknown: () => number[];
  /** Those of them that have sent no hello. */
  readonly silent: () => number[];
  /** False: some node has stayed silent. */
  readonly awaitAnswers: () => Promise<boolean>;
}

const reasonOf = (nodeIds: readonly number[]): string =>
  `node ${nodeIds.join(', ')} may have the mirror up, and its clusterd does not take part: start clusterd there, or switch that node off`;

/**
 * The nodes that may be using a mirror, and that the shared state lacks (rule: a founder knows every kernel).
 * A founder waits until they are in the group. All members then await them until the state has them.
 */
export class UnknownKernels {
  /** Meanwhile nothing is resynced, no leg changes, and no further node starts. */
  awaited: readonly number[] = [];
  readonly #init: UnknownKernelsInit;
  /** Nodes that need not be awaited in this ring, even if another member still does. */
  readonly #settled = new Set<number>();
  #inquiry: Inquiry | null = null;
  #isInUse = false;
  #revision = -1;
  /** For a core log: the ring whose nodes this founder has asked. */
  #asked: { readonly member: object; readonly ring: RingId; isDone: boolean } | null = null;

  constructor(init: UnknownKernelsInit) {
    const { image, controls } = init.host.replica;
    this.#init = init;
    if (image === null) controls.mayFoundCore = () => this.#hasAskedRing();
    else image.upNodes.canBeAsked = (nodeId) => controls.notes.has(Topic.KERNELS, nodeId);
    this.#await(parseJson(NodeIds, init.kept?.read()) ?? []);
    this.#publish();
  }

  /**
   * Waits for the nodes that `image` lists while `judge` runs. Returns its result, and why the log must not begin yet,
   * or null.
   */
  async judge<Result>(image: Uint8Array, judge: () => Promise<Result>): Promise<[Result, string | null]> {
    const listed = readUpNodes(image);
    const { inquiry, unknown, silent, awaitAnswers } = this.#inquire(() => listed);
    try {
      const [result, wereHeard] = await Promise.all([judge(), awaitAnswers()]);
      // Members may have changed meanwhile, which voids their hellos.
      if (wereHeard) await awaitAnswers();
      if (silent().length > 0) return [result, reasonOf(silent())];
      this.#await([
        ...this.awaited,
        ...unknown().filter((nodeId) => this.#noteOf(nodeId)?.isInUse !== false),
      ]);
      return [result, null];
    } finally {
      inquiry.close();
    }
  }

  /** Call it after each step of the replica. Cheap while no node is awaited. */
  afterStep(): void {
    const { mirror, isReturning, operational, controls } = this.#init.host.replica;
    const isInUse = mirror === 'resuming' ? isReturning : mirror !== 'suspended';
    if (isInUse !== this.#isInUse) {
      this.#isInUse = isInUse;
      this.#publish();
    }
    if (!operational) this.#settled.clear();
    if (controls.notes.revision !== this.#revision) this.#receiveNotes();
    if (this.awaited.length > 0) this.#settle();
  }

  /** `isGone`: the kernel has no table of the log any more. The image still lists the awaited nodes. */
  close(isGone: boolean): void {
    this.#inquiry?.close();
    this.#inquiry = null;
    this.#asked = null;
    if (isGone) this.#init.kept?.write(null);
  }

  /**
   * A core log lists no nodes. So its founder asks all daemons of the ring, and begins by awaiting the silent ones.
   * Nodes outside the ring count as lost.
   */
  #hasAskedRing(): boolean {
    const { host, fence } = this.#init;
    const { member } = host.replica;
    if (member === null) return false;
    if (this.#asked?.member === member && this.#asked.ring === member.ring) return this.#asked.isDone;
    const asked = { member, ring: member.ring, isDone: false };
    this.#asked = asked;
    const { inquiry, unknown, silent, awaitAnswers } = this.#inquire(({ reached }) =>
      this.#asked === asked ? [...(reached ?? member.ringNodes)] : [],
    );
    const finish = (): void => {
      inquiry.close();
      if (this.#asked !== asked) return;
      asked.isDone = true;
      const inUse = unknown().filter((nodeId) => this.#noteOf(nodeId)?.isInUse === true);
      this.#await([...this.awaited, ...silent(), ...inUse]);
      // This node may become the founder again.
      if (member.phase !== 'founding') this.#asked = null;
    };
    if (fence === null && silent().length === 0) finish();
    else
      void Promise.all([
        awaitAnswers(),
        fence?.loseAbsentNodes(host.replica.parameters.syncMode !== 'nosync'),
      ])
        .then(finish)
        .then(() => host.wake());
    return asked.isDone;
  }

  /** Opens a founder's question to these nodes. The caller closes it. */
  #inquire(nodeIds: (inquiry: Inquiry) => readonly number[]): Question {
    const { host, group } = this.#init;
    const inquiry = group.inquire(host.uuid);
    const unknown = (): number[] =>
      this.#unknownOf(nodeIds(inquiry)).filter((nodeId) => !inquiry.unused.has(nodeId));
    const silent = (): number[] => unknown().filter((nodeId) => !host.replica.member?.hasHello(nodeId));
    const awaitAnswers = () => waitUntil(() => !inquiry.ask(silent()), ANSWER_MS_MAX, POLL_MS.probe);
    return { inquiry, unknown, silent, awaitAnswers };
  }

  /** Nodes outside the ring are left to fencing. */
  #unknownOf(listed: readonly number[]): number[] {
    const { member } = this.#init.host.replica;
    if (member?.phase !== 'founding' && member?.phase !== 'introducing') return [];
    return listed.filter((nodeId) => member.ringNodes.includes(nodeId) && !this.#isKnown(nodeId));
  }

  #isKnown(nodeId: number): boolean {
    const { member } = this.#init.host.replica;
    const presence = member?.state?.nodes.get(nodeId)?.presence ?? Presence.SUSPENDED;
    return nodeId === member?.self.nodeId || presence !== Presence.SUSPENDED;
  }

  #noteOf(nodeId: number): z.infer<typeof KernelNote> | null {
    return parseJson(KernelNote, this.#init.host.replica.controls.notes.received(Topic.KERNELS).get(nodeId));
  }

  #receiveNotes(): void {
    const { notes } = this.#init.host.replica.controls;
    this.#revision = notes.revision;
    const heard = [...notes.received(Topic.KERNELS).keys()].flatMap((id) => this.#noteOf(id)?.awaited ?? []);
    this.#await([...this.awaited, ...heard.filter((nodeId) => !this.#settled.has(nodeId))]);
  }

  #settle(): void {
    const { member, operational, controls } = this.#init.host.replica;
    if (member === null || !operational) return;
    const lost = this.awaited.filter((nodeId) => !member.ringNodes.includes(nodeId));
    for (const nodeId of this.awaited)
      if (lost.includes(nodeId) || this.#isKnown(nodeId) || this.#inquiry?.unused.has(nodeId))
        this.#settled.add(nodeId);
    if (lost.length > 0) controls.onRing(lost);
    this.#await(this.awaited.filter((nodeId) => !this.#settled.has(nodeId)));
  }

  #await(nodeIds: readonly number[]): void {
    const awaited = [...new Set(nodeIds)];
    if (awaited.join() === this.awaited.join()) return;
    const { host, kept, group } = this.#init;
    const { image, controls } = host.replica;
    this.awaited = awaited;
    if (image !== null) image.upNodes.awaited = awaited;
    kept?.write(awaited.length > 0 ? awaited : null);
    this.#publish();
    this.#inquiry?.close();
    this.#inquiry = awaited.length > 0 ? group.inquire(host.uuid) : null;
    if (this.#inquiry === null) return void controls.recoveryHolds.delete(HOLD);
    controls.recoveryHolds.add(HOLD);
    this.#askLater(this.#inquiry);
  }

  /** An awaited node usually takes part within milliseconds. */
  #askLater(inquiry: Inquiry, isLogged = false): void {
    const { host, logger } = this.#init;
    const ask = (): void => {
      if (inquiry === this.#inquiry) host.wake();
      if (inquiry !== this.#inquiry) return;
      if (!host.replica.operational) return this.#askLater(inquiry, isLogged);
      if (!isLogged)
        logger.warn({ uuid: host.uuid }, `resync and failover wait, because ${reasonOf(this.awaited)}`);
      inquiry.ask(this.awaited);
      this.#askLater(inquiry, true);
    };
    setTimeout(ask, POLL_MS.idle).unref();
  }

  #publish(): void {
    const note = { isInUse: this.#isInUse, awaited: this.awaited };
    this.#init.host.replica.controls.notes.publish(Topic.KERNELS, note);
  }
}
