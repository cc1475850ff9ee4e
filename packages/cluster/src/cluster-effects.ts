import { Effects } from '@dmlog/log';

/** The effects of a clustered log: those of every log, and requests to the group. */
export class ClusterEffects extends Effects {
  /** Join the log's group, then call `joined`. */
  join = false;
  /** Leave the group. The caller must pass on no more of its events. */
  leave = false;
  /**
   * Check, without flushing the legs, whether this node's kernel has seen a leg fail. Then call `legsSeen`.
   */
  checkLegs = false;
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
    this.checkLegs = false;
    // This runs before every step, and the list is nearly always empty. Setting `length` costs V8 a call.
    if (this.pairs.length > 0) this.pairs.length = 0;
    this.warning = null;
  }

  /** @deprecated Use {@link checkLegs}. */
  get lookAtLegs(): boolean {
    return this.checkLegs;
  }

  set lookAtLegs(value: boolean) {
    this.checkLegs = value;
  }
}
