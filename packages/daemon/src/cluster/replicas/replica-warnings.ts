import type { GroupMember } from '@dmlog/cluster';
import type { MemberCounters } from '@dmlog/cluster/internal';
import type { Logger } from '../../base/logging.js';

/** Logs what goes wrong in the group of one log, without repeating itself. */
export class ReplicaWarnings {
  readonly #uuid: string;
  readonly #logger: Logger;
  #last: string | null = null;
  /** Counted since the last join. */
  #refusedMessages = 0;

  constructor(uuid: string, logger: Logger) {
    this.#uuid = uuid;
    this.#logger = logger;
  }

  joined(): void {
    this.#last = null;
  }

  warn(warning: string): void {
    // A group that cannot be joined is tried every second.
    const level = warning === this.#last ? 'debug' : 'error';
    this.#last = warning;
    this.#logger[level]({ uuid: this.#uuid }, warning);
  }

  /** A member counts messages that it cannot read, and ignores them. The first of a membership is logged. */
  delivered(group: string, { nodeId, pid }: GroupMember, counters: MemberCounters | undefined): void {
    const refused = counters === undefined ? 0 : counters.unreadable + counters.malformed;
    if (refused > 0 && this.#refusedMessages === 0) {
      this.#logger.warn(
        { uuid: this.#uuid, group, nodeId, senderPid: pid },
        'a message in the group is none that this version of the daemon knows: it is ignored, and so are others of the kind; the status counts them',
      );
    }
    this.#refusedMessages = refused;
  }

  foundOtherWriter(device: string | null): void {
    this.#logger.error(
      { uuid: this.#uuid, device },
      'ANOTHER MIRROR WRITES THIS LOG DEVICE: each overwrites what the other has marked, and after a crash the legs may differ unnoticed. Compare the tables of all nodes (dmsetup table): one mirror needs the same uuid everywhere, and two mirrors need a log device each',
    );
  }
}
