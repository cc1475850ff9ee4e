import {
  canSpare,
  emptyReport,
  type Failures,
  idsOf,
  keyOf,
  type Leg,
  type MirrorLegs,
  type Report,
  type TableFailure,
  withFailure,
  withOnlyFailed,
  withoutNeeded,
  withUnflushed,
} from '@dmlog/legs/internal';
import type { FollowerState } from './follower-state.js';
import type { NodeLegs } from './node-legs.js';

/** Keeps this node's report true: which legs have failed, and which it can reach. Legs are named by their ids. */
export class LegReporter {
  readonly report = emptyReport();
  readonly #state: FollowerState;
  readonly #nodeLegs: NodeLegs;
  readonly #onChange: () => void;
  /** The legs of the last directive. */
  #legs: MirrorLegs | null = null;
  /** Legs that the group has taken back although this node did not reach them. Their grace time is over. */
  #overruled: readonly string[] = [];
  /** Missing legs whose identity another disk has. */
  #otherDisks: readonly string[] = [];

  /** `onChange`: see `FollowerInit`. */
  constructor(state: FollowerState, nodeLegs: NodeLegs, onChange: () => void) {
    const { failed, pulled, unflushed } = state.failures;
    this.#state = state;
    this.#nodeLegs = nodeLegs;
    this.#onChange = onChange;
    this.report.failed = failed;
    this.report.pulled = pulled;
    if (unflushed.length > 0) this.#reportMismatches();
  }

  /** Receives the legs of a directive. True if they need another table than the previous ones. */
  receiveLegs(legs: MirrorLegs): boolean {
    const { report } = this;
    const missing = idsOf(this.#legs?.missing ?? []);
    this.#legs = legs;
    if (report.key === keyOf(legs)) return false;
    this.#overruled = missing.filter((id) => report.reaches[id] !== true);
    report.key = keyOf(legs);
    report.reaches = {};
    this.#otherDisks = [];
    this.#nodeLegs.forgetMissing();
    this.#setFailed(report.failed);
    this.#reportMismatches();
    return true;
  }

  /** Reports these legs until they are dropped. */
  recordFailed(ids: readonly string[], pulled: readonly string[] = []): void {
    this.recordFailure({ ids, isOfReads: false }, pulled);
  }

  /** `pulled`: the legs of the table whose disks are gone. */
  recordFailure(failure: TableFailure, pulled: readonly string[]): void {
    if (failure.ids.length > 0) this.#report(withFailure(this.#state.failures, failure, pulled, this.#legs));
  }

  /** Reports the legs `failed`. Those that are `unflushed` need a whole copy. */
  recordUnflushed(failed: readonly string[], unflushed: readonly string[]): void {
    const failures = withUnflushed(this.#state.failures, unflushed);
    if (failed.length > 0)
      this.#report(withFailure(failures, { ids: failed, isOfReads: false }, [], this.#legs));
    this.#reportMismatches();
  }

  /** Takes over the failures of a daemon that has left before their drop. That daemon may never return. */
  inherit({ key, failed, mismatches = [] }: Report): void {
    const legs = this.#legs;
    if (legs === null || key !== keyOf(legs) || !canSpare(legs, [...this.report.failed, ...failed])) return;
    this.recordUnflushed(
      failed,
      failed.filter((id) => mismatches.includes(id)),
    );
  }

  /** The failed legs cannot be dropped, and get another chance under a new table. */
  retryFailed(): void {
    const { isHalted, failures } = this.#state;
    // A leg that only waits for the survivor's proof gets none, nor does one that has lost its cache.
    const due = isHalted ? failures.failed : failures.pulled;
    this.#setFailed(this.#legs !== null && canSpare(this.#legs, due) ? due : []);
  }

  /** A path that has failed during a change of legs is reported like one that fails under a live table. */
  reportLostPaths(legs: MirrorLegs, unreachable: readonly Leg[]): void {
    const away = idsOf(unreachable);
    const ids = away.filter((id) => !this.#overruled.includes(id));
    if (ids.length === 0 || !canSpare(legs, [...this.report.failed, ...away])) return;
    this.#onChange();
    this.recordFailure({ ids, isOfReads: true }, []);
  }

  /** See `withoutNeeded`. */
  withdrawNeeded(legs: MirrorLegs, unreachable: readonly Leg[]): void {
    const failed = withoutNeeded(legs, this.report.failed, this.#state.failures.unread, unreachable);
    if (failed.length === this.report.failed.length) return;
    this.#onChange();
    this.#setFailed(failed);
  }

  /**
   * Tests legs that are to be added to `legs`, and reports the result. One that reads and fails writes would
   * flap.
   */
  async probeNew(sought: readonly Leg[], legs: MirrorLegs): Promise<void> {
    const { report } = this;
    const { key } = report;
    const found = await Promise.all(sought.map((leg) => this.#nodeLegs.fitness(leg, legs)));
    if (key !== report.key) return;
    for (const [i, { id }] of sought.entries()) {
      report.reaches[id] = found[i] !== 'away';
      const others = this.#otherDisks.filter((other) => other !== id);
      this.#otherDisks = found[i] === 'mismatch' ? [...others, id] : others;
    }
    this.#reportMismatches();
  }

  /**
   * Tests these legs, and reports the result. Returns those that are out of reach.
   *
   * @param onLostCache makes the test a proof, with a flush. See `NodeLegs.works`.
   */
  async probe(legs: readonly Leg[], onLostCache?: (leg: Leg) => void): Promise<Leg[]> {
    const { reaches } = this.report;
    // A leg that has failed a flush may still read.
    const reached = await Promise.all(
      legs.map((leg) =>
        onLostCache !== undefined || reaches[leg.id] === false
          ? this.#nodeLegs.works(leg, () => onLostCache?.(leg))
          : this.#nodeLegs.reaches(leg),
      ),
    );
    for (const [i, { id }] of legs.entries()) reaches[id] = reached[i] === true;
    return legs.filter((_, i) => !reached[i]);
  }

  #setFailed(ids: readonly string[]): void {
    this.#report(withOnlyFailed(this.#state.failures, ids, this.#legs));
  }

  #report(failures: Failures): void {
    this.report.failed = failures.failed;
    this.report.pulled = failures.pulled;
    this.#state.save(failures);
  }

  #reportMismatches(): void {
    this.report.mismatches = [...this.#otherDisks, ...this.#state.failures.unflushed];
  }
}
