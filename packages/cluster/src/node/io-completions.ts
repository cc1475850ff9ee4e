import { RegionBitmap } from '@dmlog/bitmap';
import type { ImageSubject } from '@dmlog/log/internal';
import { EntryType, entry } from '../agreed/entries.js';
import type { ClusterEffects } from '../cluster-effects.js';
import type { ImageWriter } from '../image/image-writer.js';
import type { MirrorLifecycle } from './mirror-lifecycle.js';
import type { Participation } from './participation.js';
import type { ReplicaCore } from './replica-core.js';

/** What a replica does when I/O on the log device or the legs has ended. `Replica` states the contracts. */
export class IoCompletions {
  readonly #core: ReplicaCore;
  readonly #lifecycle: MirrorLifecycle;
  readonly #group: Participation;

  constructor(core: ReplicaCore, lifecycle: MirrorLifecycle, group: Participation) {
    this.#core = core;
    this.#lifecycle = lifecycle;
    this.#group = group;
  }

  imageRead(image: Uint8Array, errno: number, effects: ClusterEffects, subject: ImageSubject | null): void {
    const core = this.#core;
    const writer = core.image as ImageWriter;
    if (core.member === null) writer.readInVain();
    this.#group.during(effects, (member) => {
      if (errno === 0 && writer.isTakingOver) writer.everDirty.read(core.controls.writtenOnImage());
      const result = writer.imageRead(image, errno, member, subject);
      const { found, untouched, isUncompared, refusal, entries, problem } = result;
      effects.warning = problem ?? null;
      if (refusal !== undefined) {
        if (member.phase !== 'founding') return;
        // This table is or may have been in use, and what the log lacks can still come.
        const isUsed = this.#lifecycle.isReturning || this.#lifecycle.mirrorState === 'live';
        if (subject?.doubt?.awaitsLog === true || (core.parameters.labelled === true && isUsed))
          return this.#group.postpone(subject?.doubt?.reason ?? refusal, effects);
        // Every daemon refuses this first leg. Refused like a start, the mirror can still be removed.
        if (subject?.doubt?.copies === false) this.#lifecycle.wasNeverServed();
        member.refuseToFound(refusal);
      } else if (found !== undefined) {
        // Another state may have been chosen while the image was read.
        if (member.phase !== 'founding') writer.forget();
        if (found !== null && subject === null) this.#addUnwritten(found);
        member.found(found);
      } else if (untouched !== undefined) {
        member.compared(untouched);
      } else if (isUncompared) {
        member.cannotCompare();
      } else if (entries !== undefined) {
        writer.adoptAfter(core.submit(entries));
      }
    });
  }

  /** A table that reconnects has no subject to name these regions, and may have `sync`. */
  #addUnwritten(clean: RegionBitmap): void {
    const written = this.#core.controls.writtenOnImage();
    if (written === null) return;
    const unwritten = new RegionBitmap(clean.regionCount);
    unwritten.fill(true);
    unwritten.andNot(written);
    clean.or(unwritten);
  }

  written(errno: number, effects: ClusterEffects): void {
    const core = this.#core;
    if (core.member === null) core.image?.writtenInVain();
    this.#group.during(effects, (member) => {
      const image = core.image as ImageWriter;
      if (!image.written(errno, member, effects) && member.writer !== member.self.nodeId)
        core.submit([entry(EntryType.WROTE_LATE)]);
    });
  }

  legsFlushed(flushed: boolean, effects: ClusterEffects, mayHaveLost: boolean): void {
    const core = this.#core;
    const { marks, nowMs, lostWrites } = core;
    if (mayHaveLost) this.#lifecycle.recordLostWrites();
    // The event of a failed FLUSH hides that of a leg which has failed an fsync before.
    if (this.#lifecycle.flushFailed) marks.keepAll();
    if (core.member === null) marks.discardFlush();
    this.#group.during(effects, () => {
      core.markLostWrites();
      if (this.#lifecycle.handleFlushEnd(flushed, effects)) return;
      // Without a state, this node's next messages come behind those with which it joins. An UNMARK among
      // them might take back a newer mark.
      if (core.state === null) return marks.discardFlush();
      const regions = marks.flushed(flushed, nowMs);
      if (regions.length > 0) core.unmark(regions, []);
      if (!flushed) return;
      lostWrites.flushed();
      core.releaseIfUrgent(effects);
    });
  }

  legsSeen(hasFailed: boolean, effects: ClusterEffects): void {
    const { lostWrites, marks } = this.#core;
    if (hasFailed) this.#lifecycle.recordLostWrites();
    // With marks, this node flushes the legs itself, and a failure of that may not have been reported yet.
    else if (marks.regions.count === 0) lostWrites.flushed();
    this.#group.during(effects, () => this.#core.markLostWrites());
  }
}
