import { withForgettable } from '@dmlog/legs/internal';
import type { DiskLog, RecordedLegs } from '@dmlog/log';
import { isComplete, isCopying } from '@dmlog/log/internal';
import type { WatchedMirror } from './watched-mirror.js';

export interface LeavingLegInit {
  readonly disk: DiskLog;
  readonly mirror: Pick<WatchedMirror, 'recorded' | 'record' | 'isLive' | 'isInSync'>;
  /** Resolves when no command is changing a table. */
  readonly commandEnded: () => Promise<void>;
  /** Runs `run` now, or after a hand-over that fails. */
  readonly whenServed: (run: () => void) => void;
  /** After a good flush the stale legs of a mirror that is in sync are complete. */
  readonly flushLegs: () => void;
}

/**
 * Records a leg as stale before a command loads a table without it (rule: a stale leg is on record
 * first). That table could not be relied on for it: the kernel acknowledges fsyncs even if RESUME fails.
 */
export class LeavingLeg {
  readonly #init: LeavingLegInit;
  /** Null also if the mirror was not in sync: the kernel may then write its first leg alone. */
  #identity: string | null = null;

  constructor(init: LeavingLegInit) {
    this.#init = init;
  }

  /**
   * The record in which the leaving leg is complete. That is true again once the suspended mirror has flushed it,
   * and lets the leg return if the next table cannot begin.
   */
  restoredIn(legs: RecordedLegs): RecordedLegs {
    if (this.#identity === null || !this.#init.mirror.isInSync) return legs;
    const devices = legs.devices.map((leg) =>
      leg.identity === this.#identity && leg.isNew ? { ...leg, staleSince: null, isNew: false } : leg,
    );
    return { ...legs, devices };
  }

  /**
   * The caller holds the table lock. False: the record cannot be written, or no complete leg would be left. A stale leg
   * needs this too: its record may not be written yet, or its rebuild may end.
   */
  async outdate(identity: string): Promise<boolean> {
    const { disk, mirror } = this.#init;
    const { recorded } = mirror;
    if (recorded === null || !mirror.isLive) return false;
    const leaving = recorded.devices.find((leg) => leg.identity === identity && isComplete(leg));
    const staleSince = Math.floor(Date.now() / 1000);
    const devices = recorded.devices.map((leg) => (leg === leaving ? { ...leg, staleSince } : leg));
    if (leaving !== undefined) this.#identity = mirror.isInSync ? identity : null;
    disk.hasLeavingLeg = true;
    this.restoreAfterCommand();
    const outdated = { ...recorded, devices };
    return mirror.record(withForgettable(outdated, identity) ?? outdated);
  }

  /** If the command ends without a reload, the leg has had every write. */
  restoreAfterCommand(): void {
    const { disk, mirror, commandEnded, whenServed, flushLegs } = this.#init;
    // The previous daemon may have ended before its flush.
    const lacksFlush = mirror.isInSync && disk.isSound && disk.legs !== null && isCopying(disk.legs);
    if (!disk.hasLeavingLeg && !lacksFlush) return;
    void commandEnded().then(() =>
      whenServed(() => {
        disk.hasLeavingLeg = false;
        flushLegs();
      }),
    );
  }
}
