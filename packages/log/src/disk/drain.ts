import { Errno, type FrameView } from '@dmlog/protocol';
import { type Effects, ReplyKind, Waiters } from '../effects.js';
import type { DiskCore } from './disk-core.js';
import type { ImageWrites } from './image-writes.js';
import type { LazyRelease } from './lazy-release.js';

/**
 * POSTSUSPEND waits this long for the legs' flush, then goes on with the regions dirty. The kernel repeats a
 * request after 15 s (DM_ULOG_RETRY).
 */
export const SUSPEND_FLUSH_MS_MAX = 5000;

/** Completes the image between POSTSUSPEND and its answer. */
export class Drain {
  /** The legs could not be asked to flush, or did not answer in time. Their regions stay dirty. */
  legsFailed = false;
  /** The image cannot be written: the drain begins no further write. */
  #writeFailed = false;
  /** The write under way began before the drain. */
  #isWriteEarlier = false;
  #untilMs = -1;
  readonly #waitSuspend = new Waiters();
  readonly #core: DiskCore;
  readonly #writes: ImageWrites;
  readonly #release: LazyRelease;

  constructor(core: DiskCore, writes: ImageWrites, release: LazyRelease) {
    this.#core = core;
    this.#writes = writes;
    this.#release = release;
  }

  /** POSTSUSPEND. */
  begin(view: FrameView, port: number, effects: Effects): void {
    const core = this.#core;
    if (!this.#waitSuspend.add(view.seq, port)) return;
    effects.reply = ReplyKind.LATER;
    core.draining = true;
    this.#untilMs = -1;
    this.legsFailed = false;
    this.#writeFailed = core.doubts.refused;
    this.#isWriteEarlier = core.shadow.isWriting;
    core.retryAtMs = 0;
    this.advance(effects);
  }

  /** The survivors get an attempt of their own: a write that fails for lack of a witness still reaches the legs. */
  writeEnded(errno: number, areSurvivorsDue: boolean): void {
    this.#writeFailed ||= errno !== 0 && !(this.#isWriteEarlier && areSurvivorsDue);
    this.#isWriteEarlier = false;
  }

  /** The kernel has repeated POSTSUSPEND. */
  repeated(view: FrameView, port: number, effects: Effects): void {
    if (!this.#core.draining) return effects.ack();
    if (this.#waitSuspend.add(view.seq, port)) effects.reply = ReplyKind.LATER;
  }

  tick(nowMs: number, effects: Effects): void {
    if (this.#untilMs < 0) this.#untilMs = nowMs + SUSPEND_FLUSH_MS_MAX;
    else if (nowMs >= this.#untilMs) this.#drainWithoutLegs(effects);
  }

  failWaiters(effects: Effects): void {
    this.#waitSuspend.answer(Errno.EIO, effects.late);
  }

  /** Suspended: everything cleared is released and written, then POSTSUSPEND is answered. */
  advance(effects: Effects): void {
    const core = this.#core;
    if (core.shadow.isWriting || (core.lazy.releasing && !this.legsFailed)) return;
    if ((core.lazy.count > 0 || (core.doubts.marksUnknown && !core.doubts.staysDirty)) && !this.legsFailed) {
      return this.#release.flushSuspended(effects);
    }
    if (this.#writeFailed || !(core.shadow.hasMarks || core.shadow.hasClears)) return this.end(effects);
    if (core.shadow.hasMarks) this.#writes.beginMarks(effects);
    else this.#writes.beginClears(effects);
  }

  /**
   * The legs do not answer, and their regions stay dirty. A write to the log device is waited for all the
   * same, however long: it must not land on top of what the log of the next table writes.
   */
  #drainWithoutLegs(effects: Effects): void {
    if (this.legsFailed) return;
    this.legsFailed = true;
    this.advance(effects);
  }

  end(effects: Effects): void {
    this.#core.draining = false;
    this.#release.drainEnded();
    this.#core.commit();
    this.#waitSuspend.answer(0, effects.late);
  }
}
