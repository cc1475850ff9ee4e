import { randomBytes } from 'node:crypto';
import { POLL_MS, parseJson } from '@dmlog/base';
import type { JoinGroup } from '@dmlog/cluster';
import * as z from 'zod';
import { Membership } from './membership.js';

/** No log has a group of this name: theirs begin with `dmlog:`. */
const GROUP_NAME = 'dmlog-nodes';

/** A question to some nodes, or one node's answer that it does not use the log. Any other answer is silence. */
const Message = z.union([
  z.object({ id: z.string(), uuid: z.string(), nodeIds: z.array(z.number()) }),
  z.object({ id: z.string(), isUnused: z.literal(true) }),
]);
type Message = z.infer<typeof Message>;

interface NodeGroupInit {
  readonly joinGroup: JoinGroup;
  /** Whether this node's kernel has a table with this log that is not suspended. */
  readonly isInUse: (uuid: string) => Promise<boolean>;
}

/** A question about one log. */
export interface Inquiry {
  /** The nodes that have answered that they do not use the log. */
  readonly unused: ReadonlySet<number>;
  /** The question may be lost, so repeat it. False: `nodeIds` is empty. */
  ask(nodeIds: readonly number[]): boolean;
  close(): void;
}

/** The group of all daemons, with or without mirrors. A founder asks there whether a node uses its log. */
export class NodeGroup {
  readonly #init: NodeGroupInit;
  /** By the id of an open inquiry. */
  readonly #unused = new Map<string, Set<number>>();
  /** Ids of the questions whose answer is being looked up. */
  readonly #answering = new Set<string>();
  #membership: Membership | null = null;
  #nodeId: number | null = null;
  #isClosed = false;

  constructor(init: NodeGroupInit) {
    this.#init = init;
    this.#join();
  }

  inquire(uuid: string): Inquiry {
    const [id, unused] = [randomBytes(8).toString('hex'), new Set<number>()];
    this.#unused.set(id, unused);
    return {
      unused,
      ask: (nodeIds) => {
        if (nodeIds.length > 0) this.#send({ id, uuid, nodeIds: [...nodeIds] });
        return nodeIds.length > 0;
      },
      close: () => void this.#unused.delete(id),
    };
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
      confchg: () => {},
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
    if ('isUnused' in message) this.#unused.get(message.id)?.add(sender);
    else if (message.nodeIds.includes(this.#nodeId ?? 0)) void this.#answer(message.id, message.uuid);
  }

  async #answer(id: string, uuid: string): Promise<void> {
    if (this.#answering.has(id)) return;
    this.#answering.add(id);
    const isInUse = await this.#init.isInUse(uuid).catch(() => true);
    this.#answering.delete(id);
    if (!isInUse) this.#send({ id, isUnused: true });
  }

  #send(message: Message): void {
    if (this.#nodeId !== null && this.#membership?.waitingCount === 0)
      this.#membership.send([Buffer.from(JSON.stringify(message))]);
  }
}
