import { randomBytes } from 'node:crypto';
import { POLL_MS, parseJson } from '@dmlog/base';
import type { GroupMember, JoinGroup } from '@dmlog/cluster';
import type { LiveDevice } from '@dmlog/device-mapper';
import * as z from 'zod';
import { Membership } from './membership.js';

/** No log has a group of this name: theirs begin with `dmlog:`. */
const GROUP_NAME = 'dmlog-nodes';

/** A question to some nodes, or one node's answer that it does not use the log. Any other answer is silence. */
const Message = z.union([
  z.object({ id: z.string(), uuid: z.string(), nodeIds: z.array(z.number()) }),
  z.object({ id: z.string(), isUnused: z.literal(true), isGone: z.boolean() }),
]);
type Message = z.infer<typeof Message>;

interface NodeGroupInit {
  readonly joinGroup: JoinGroup;
  /** This node's device whose table has this log. */
  readonly deviceOf: (uuid: string) => Promise<LiveDevice | null>;
}

/** A question about one log. */
export interface Inquiry {
  /** The nodes that have answered that they do not use the log. */
  readonly unused: ReadonlySet<number>;
  /** Those of {@link unused} that have no suspended table either. */
  readonly gone: ReadonlySet<number>;
  /** The nodes whose daemons have received the question. Null: it has not come back from the group yet. */
  readonly reached: ReadonlySet<number> | null;
  /** The question may be lost, so repeat it. False: `nodeIds` is empty. */
  ask(nodeIds: readonly number[]): boolean;
  close(): void;
}

interface Answers {
  readonly unused: Set<number>;
  readonly gone: Set<number>;
  reached: Set<number> | null;
}

/** The group of all daemons, with or without mirrors. Members of a log ask there whether a node uses it. */
export class NodeGroup {
  readonly #init: NodeGroupInit;
  /** By the id of an open inquiry. */
  readonly #answers = new Map<string, Answers>();
  /** Ids of the questions whose answer is being looked up. */
  readonly #answering = new Set<string>();
  #membership: Membership | null = null;
  #nodeId: number | null = null;
  #members: readonly GroupMember[] = [];
  #isClosed = false;

  constructor(init: NodeGroupInit) {
    this.#init = init;
    this.#join();
  }

  inquire(uuid: string): Inquiry {
    const id = randomBytes(8).toString('hex');
    const answers: Answers = { unused: new Set(), gone: new Set(), reached: null };
    this.#answers.set(id, answers);
    return Object.assign(answers, {
      ask: (nodeIds: readonly number[]) => {
        if (nodeIds.length > 0) this.#send({ id, uuid, nodeIds: [...nodeIds] });
        return nodeIds.length > 0;
      },
      close: () => void this.#answers.delete(id),
    });
  }

  close(): void {
    this.#isClosed = true;
    void this.#membership?.close();
  }

  /** Without corosync it tries again in silence. The daemon reports that elsewhere. */
  #join(): void {
    if (this.#isClosed) return;
    this.#membership = new Membership(GROUP_NAME, this.#init.joinGroup, Promise.resolve(), {
      joined: ({ nodeId }) => {
        this.#nodeId = nodeId;
      },
      confchg: (members) => {
        this.#members = members;
      },
      ring: () => {},
      deliver: ({ nodeId }, bytes) =>
        this.#receive(nodeId, parseJson(Message, Buffer.from(bytes).toString())),
      lost: () => {
        this.#nodeId = null;
        setTimeout(() => this.#join(), POLL_MS.idle).unref();
      },
    });
  }

  #receive(sender: number, message: Message | null): void {
    if (message === null) return;
    const answers = this.#answers.get(message.id);
    if ('isUnused' in message) {
      answers?.unused.add(sender);
      if (message.isGone) answers?.gone.add(sender);
    } else if (answers !== undefined) {
      answers.reached ??= new Set();
      for (const { nodeId } of this.#members) answers.reached.add(nodeId);
    } else if (message.nodeIds.includes(this.#nodeId ?? 0)) void this.#answer(message.id, message.uuid);
  }

  async #answer(id: string, uuid: string): Promise<void> {
    if (this.#answering.has(id)) return;
    this.#answering.add(id);
    const device = await this.#init.deviceOf(uuid).catch(() => undefined);
    this.#answering.delete(id);
    if (device === null || device?.state === 'busy')
      this.#send({ id, isUnused: true, isGone: device === null });
  }

  #send(message: Message): void {
    if (this.#nodeId !== null && this.#membership?.waitingCount === 0)
      this.#membership.send([Buffer.from(JSON.stringify(message))]);
  }
}
