import type { ImageSubject } from '@dmlog/log/internal';
import { EntryType, entry } from '../agreed/entries.js';
import type { ClusterEffects } from '../cluster-effects.js';
import type { ImageWriter } from '../image/image-writer.js';
import type { MirrorLife } from './mirror-life.js';
import type { Participation } from './participation.js';
import type { ReplicaCore } from './replica-core.js';

/** What a replica does when I/O on the log device or the legs has ended. `Replica` states the contracts. */
export class IoEnds {
  readonly #core: ReplicaCore;
  readonly #life: MirrorLife;
  readonly #group: Participation;

  constructor(core: ReplicaCore, life: MirrorLife, group: Participation) {
    this.#core = core;
    this.#life = life;
    this.#group = group;
  }

  imageRead(image: Uint8Array, errno: number, effects: ClusterEffects, subject: ImageSubject | null): void {
    const core = this.#core;
    const writer = core.image as ImageWriter;
    if (core.member === null) writer.readInVain();
    this.#group.during(effects, (member) => {
      const { found, refusal, entries, problem } = writer.imageRead(image, errno, member, subject);
      effects.warning = problem ?? null;
      if (refusal !== undefined) member.refuseToFound(refusal);
      else if (found !== undefined) {
        // Another state may have gone on while the image was read.
        if (member.phase !== 'founding') writer.forget();
        member.found(found);
      } else if (entries !== undefined) {
        writer.adoptAfter(core.submit(entries));
      }
    });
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
    const { marks, nowMs, legDoubt } = core;
    if (mayHaveLost) this.#life.losesWrites();
    if (core.member === null) marks.flushedInVain();
    this.#group.during(effects, () => {
      core.adoptDoubt();
      if (this.#life.takesFlush(flushed, effects)) return;
      // Without a state, this node's next messages come behind those with which it joins. An UNMARK among
      // them might take back a newer mark.
      if (core.state === null) return marks.flushedInVain();
      const regions = marks.flushed(flushed, nowMs);
      if (regions.length > 0) core.unmark(regions, []);
      if (!flushed) return;
      legDoubt.flushed();
      marks.hurry(nowMs, effects);
    });
  }

  legsSeen(hasFailed: boolean, effects: ClusterEffects): void {
    const { legDoubt, marks } = this.#core;
    if (hasFailed) this.#life.losesWrites();
    // With marks, this node flushes the legs itself, and a failure of that may not have been heard yet.
    else if (marks.regions.count === 0) legDoubt.flushed();
    this.#group.during(effects, () => this.#core.adoptDoubt());
  }
}
