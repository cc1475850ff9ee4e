import { type DirtyLog, DiskLog, type Effects, type RecordedLegs, ReplyKind } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import type { LateReply } from '../logs/served.js';
import { HeldFailures } from './held-failures.js';
import type { KeptMirror, LegKeeper } from './keeper.js';
import type { MemoryLegs } from './memory-legs.js';

export interface ServedLegsInit {
  readonly uuid: string;
  readonly log: DirtyLog;
  /** Where a core log's stale legs are recorded. Null: nowhere. */
  readonly memory: MemoryLegs | null;
  readonly keeper: LegKeeper | null;
  readonly reply: LateReply;
  /** Whether this process may still do anything for the log. */
  readonly isServed: () => boolean;
  /** Has the log do something, and performs what it asks for. */
  readonly step: (change: (effects: Effects) => boolean) => boolean;
}

/** The leg handling of a served log. Connects the log, the kernel's requests and the {@link LegKeeper}. */
export class ServedLegs implements KeptMirror {
  readonly uuid: string;
  readonly memory: MemoryLegs | null;
  readonly #init: ServedLegsInit;
  readonly #disk: DiskLog | null;
  readonly #held: HeldFailures;
  /** The kernel acknowledges a write that a leg failed, with no other table. */
  #acknowledgesFailed = false;
  #learning: Promise<void> | null = null;
  /** Called when the write of the legs' record has ended. */
  #onRecorded: ((isRecorded: boolean) => void) | null = null;

  constructor(init: ServedLegsInit) {
    this.uuid = init.uuid;
    this.memory = init.memory;
    this.#init = init;
    this.#disk = init.log instanceof DiskLog ? init.log : null;
    this.#held = new HeldFailures(init.reply);
  }

  get isLive(): boolean {
    return this.#init.isServed() && this.#init.log.state === 'live';
  }

  get isInSync(): boolean {
    const { inSyncCount, regionCount } = this.#init.log.summary();
    return inSyncCount === regionCount;
  }

  get recorded(): RecordedLegs | null {
    return this.#disk?.legs ?? this.memory?.legs ?? null;
  }

  record(legs: RecordedLegs): Promise<boolean> {
    const disk = this.#disk;
    if (!this.isLive) return Promise.resolve(false);
    if (disk === null) return this.memory?.record(legs) ?? Promise.resolve(false);
    this.#tell(false);
    return new Promise((resolve) => {
      this.#onRecorded = resolve;
      if (!this.#init.step((effects) => disk.recordLegs(legs, effects))) this.#tell(false);
    });
  }

  /** A write to the log device has ended. */
  written(): void {
    if (this.#disk?.hasRecordedLegs === true) this.#tell(true);
  }

  #tell(isRecorded: boolean): void {
    const tell = this.#onRecorded;
    this.#onRecorded = null;
    tell?.(isRecorded);
  }

  failuresNoted(): void {
    this.#held.answer();
  }

  /** A region could not be written, or copied, to all legs. True if the keeper handles the failure. */
  failed(): boolean {
    const { keeper } = this.#init;
    if (keeper === null || this.recorded === null) return false;
    keeper.suspect(this);
    return true;
  }

  /** The log has served a request; its answer may have to wait. */
  served(view: FrameView, port: number, effects: Effects): void {
    const { keeper } = this.#init;
    if (keeper === null || effects.reply !== ReplyKind.ACK) return;
    if (view.type === RequestType.SET_REGION_SYNC) {
      if (view.inSync()) {
        if (this.memory !== null && this.isInSync) keeper.synced(this);
      } else if (this.#acknowledgesFailed && (this.recorded?.inTable ?? 0) > 1) {
        effects.later();
        this.#held.hold(view.seq, port);
      }
    } else if (view.type === RequestType.RESUME && this.memory?.hasStale === true) {
      const { seq } = view;
      effects.later();
      // The kernel repeats it after 15 s.
      this.#learning ??= keeper.learn(this);
      void this.#learning.then(() => this.#init.reply(seq, port, 0));
    }
  }

  /** The kernel has a table with this log, or this process has found it again. */
  resumed(acknowledgesFailed: Promise<boolean> | undefined): void {
    if (this.#init.keeper === null || !this.isLive) return;
    this.#init.keeper.resumed(this);
    void acknowledgesFailed?.then((found) => {
      this.#acknowledgesFailed = found;
    });
  }

  gone(): void {
    this.#init.keeper?.gone(this);
  }

  close(): void {
    this.#tell(false);
    this.#held.drop();
  }
}
