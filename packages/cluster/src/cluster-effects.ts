import { Effects } from '@dmlog/log';

/** The effects of a clustered log: those of every log, and requests to the group. */
export class ClusterEffects extends Effects {
  /** Join the log's group, then call `joined`. */
  join = false;
  /** Leave the group. No more events of it are wanted. */
  leave = false;
  /**
   * Look whether a leg has failed in the kernel's hands, without a flush of the legs, then call `legsSeen`.
   */
  lookAtLegs = false;
  /** Late replies with two numbers (GET_RESYNC_WORK). */
  readonly pairs: {
    readonly seq: number;
    readonly port: number;
    readonly first: number;
    readonly second: number;
  }[] = [];
  /** Something that an operator should know, or null. */
  warning: string | null = null;

  override reset(): void {
    super.reset();
    this.join = false;
    this.leave = false;
    this.lookAtLegs = false;
    // Before every step, and hardly ever is there one: V8 takes a call of its own for this.
    if (this.pairs.length > 0) this.pairs.length = 0;
    this.warning = null;
  }
}
