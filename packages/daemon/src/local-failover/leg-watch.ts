import { LEG_PROBE_MS } from '@dmlog/legs/internal';
import { logFailedChange } from '../failover/messages.js';
import { TaskRunner } from '../failover/task-runner.js';
import {
  BUSY_MS,
  type ChangerParts,
  LegChanger,
  RETRY_MS,
  type RetryMs,
  type Suspicion,
} from './leg-changer.js';
import { lacksDevice, type WatchedMirror } from './watched-mirror.js';

/**
 * Decides when the {@link LegChanger} of one local mirror runs, through all its tables: at once after a failure, and
 * every few seconds while a leg is missing.
 */
export class LegWatch implements Suspicion {
  mirror: WatchedMirror;
  isSuspect = false;
  suspectSince = 0;
  onNoFailure: (() => void) | null = null;
  readonly #changer: LegChanger;
  readonly #tasks: TaskRunner<'change'>;
  /** The last run of the changer. */
  #run: { readonly isDrop: boolean; retryMs: RetryMs } = { isDrop: false, retryMs: null };

  constructor(mirror: WatchedMirror, parts: ChangerParts) {
    this.mirror = mirror;
    this.#changer = new LegChanger(parts, this);
    this.#tasks = new TaskRunner({
      wake: (after) => (after === 'tick' ? this.change() : this.#schedule()),
      onError: (error, isNew) => {
        logFailedChange({ uuid: mirror.uuid, logger: parts.logger }, error, isNew);
        this.#changer.abandoned.isRuledOut = false;
      },
    });
  }

  get isBusy(): boolean {
    return this.#tasks.isRunning('change');
  }

  /** See `LegChanger.isDropping`. */
  get isDropping(): boolean {
    return this.#changer.isDropping;
  }

  /** The next {@link change} looks for failed legs, and calls `onNoFailure` if there is none. */
  suspect(onNoFailure: (() => void) | null): void {
    this.onNoFailure = onNoFailure ?? this.onNoFailure;
    if (!this.isSuspect && !this.isBusy) this.suspectSince = performance.now();
    this.isSuspect = true;
  }

  /** A suspicion that concerned the previous table is dropped. A reconnect resumes the same table. */
  follow(mirror: WatchedMirror): void {
    this.#changer.isStuck = false;
    if (this.mirror === mirror) return;
    this.mirror = mirror;
    this.isSuspect = false;
    this.onNoFailure = null;
  }

  reorderSoon(): void {
    this.#tasks.tickAfter(this.mirror.facts.former.isRetry ? RETRY_MS : BUSY_MS);
  }

  searchLater(): void {
    this.#tasks.tickLater(LEG_PROBE_MS);
  }

  /** Runs the changer, unless it is running. */
  change(): void {
    this.#tasks.runNow('change', async () => {
      const changer = this.#changer;
      const isDrop = this.isSuspect;
      this.isSuspect = false;
      // This delay stays if the changer throws.
      this.#run = { isDrop, retryMs: RETRY_MS };
      this.#run.retryMs = await (this.mirror.facts.hasWrongFirst
        ? changer.reorder()
        : isDrop
          ? changer.dropFailed()
          : changer.takeBack());
    });
  }

  close(): void {
    this.#tasks.close();
  }

  #schedule(): void {
    const { isDrop, retryMs } = this.#run;
    const { recorded, facts, isLive } = this.mirror;
    this.#changer.isDropping = false;
    if (retryMs !== null) {
      // A drop that was put off keeps its suspicion.
      this.isSuspect ||= isDrop;
      return this.#tasks.tickAfter(retryMs);
    }
    if (this.isSuspect) return this.change();
    if (facts.hasWrongFirst && isLive) return this.#tasks.tickAfter(RETRY_MS);
    if (recorded === null) return;
    if (lacksDevice(this.mirror) || (this.#changer.abandoned.isPending && isLive)) this.searchLater();
  }
}
