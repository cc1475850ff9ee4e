import { POLL_MS } from '@dmlog/base';
import type { GroupMember } from '@dmlog/cluster';
import { Topic } from '@dmlog/cluster/internal';
import type { Logger } from '../../base/logging.js';
import type { ReplicaHandle } from '../fencing/gate.js';
import type { Inquiry, NodeGroup } from './node-group.js';

interface DepartedNodesInit {
  readonly host: Pick<ReplicaHandle, 'uuid' | 'replica' | 'wake'>;
  readonly group: NodeGroup;
  readonly logger: Logger;
}

/**
 * Removes absent nodes from the shared state once their daemons say that they have no table. A node may have taken the
 * mirror down while the holders of the state were out of the group, and its marks would stay for ever.
 */
export class DepartedNodes {
  readonly #init: DepartedNodesInit;
  /** Null while this node takes no part. */
  #members: readonly GroupMember[] | null = null;
  #inquiry: Inquiry | null = null;

  constructor(init: DepartedNodesInit) {
    this.#init = init;
  }

  /** Call it after each step of the replica. Cheap while the members stay the same. */
  afterStep(): void {
    const { host, group } = this.#init;
    const { member } = host.replica;
    const members = member?.operational === true ? member.members : null;
    if (members === this.#members) return;
    this.#members = members;
    // A node may have started the mirror since its answer.
    this.close();
    if (members === null || member?.absentNodes.length === 0) return;
    this.#inquiry = group.inquire(host.uuid);
    this.#askLater(this.#inquiry);
  }

  close(): void {
    this.#inquiry?.close();
    this.#inquiry = null;
  }

  /** A daemon that restarts is usually back by then. */
  #askLater(inquiry: Inquiry): void {
    setTimeout(() => inquiry === this.#inquiry && this.#ask(inquiry), POLL_MS.idle).unref();
  }

  #ask(inquiry: Inquiry): void {
    const { host, logger } = this.#init;
    const { member, controls } = host.replica;
    if (member === null || member.absentNodes.length === 0) return this.close();
    controls.notes.publish(Topic.DEPARTURES, {});
    if (member.writer === member.self.nodeId) {
      for (const nodeId of member.absentNodes)
        if (inquiry.gone.has(nodeId) && member.removeAbsent(nodeId))
          logger.info({ uuid: host.uuid, nodeId }, `node ${nodeId} no longer has the mirror`);
      inquiry.ask(member.absentNodes);
    }
    this.#askLater(inquiry);
    host.wake();
  }
}
