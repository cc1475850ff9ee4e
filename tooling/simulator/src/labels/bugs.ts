import type { Mutation } from '../mutate.js';

const LABELS = 'packages/legs/src/labels';

/** Bugs that the worlds with labels have to find. */
export const LABEL_BUGS: readonly Mutation[] = [
  {
    name: 'an epoch is written after the acknowledgement',
    seed: 7_000_002,
    on: 'labels',
    file: `${LABELS}/log-copies.ts`,
    find: 'if (this.#needsEpoch(session)) await this.#change(session, {});',
    replace: 'if (this.#needsEpoch(session)) queueMicrotask(() => void this.beginEpoch({}).catch(() => {}));',
  },
  {
    name: 'the record calls a leg complete before the nodes hear of that',
    seed: 8_000_032,
    on: 'shared labels',
    file: 'packages/daemon/src/cluster/legs/leader.ts',
    find: 'image?.keeper == null) return null;',
    replace: 'image !== undefined) return null;',
  },
  {
    name: 'a lone leg starts without a witness',
    seed: 7_000_002,
    on: 'labels',
    file: `${LABELS}/epochs.ts`,
    find: "return lacksLeg ? 'unproven' : null;",
    replace: 'return null;',
  },
  {
    name: 'a written region is not on record as written',
    on: 'labels',
    file: `${LABELS}/copy-content.ts`,
    find: 'onNew)) pieces.push(this.#writtenPiece(from, to));',
    replace: 'onNew));',
  },
  {
    name: 'stale legs may be the only members',
    seed: 7_000_191,
    on: 'labels',
    file: `${LABELS}/log-copies.ts`,
    find: 'this.#isInUse && hasOnlyStale(session)',
    replace: 'false',
  },
];

/** Bugs that `play.ts` has to find. */
export const COPY_BUGS: readonly Mutation[] = [
  {
    name: 'a leg leaves without the witness',
    file: `${LABELS}/log-copies.ts`,
    find: 'if (leaves && !isForced) throw untold(session.label);',
    replace: '',
  },
  {
    name: 'a joiner may be the only member',
    seed: 272,
    file: `${LABELS}/log-copies.ts`,
    // Most joiners are stale, so the next line would stop them.
    find: 'session.copies.every((copy) => joiners.includes(copy))) throw noCopy(session);\n      if (',
    replace: 'session.copies.length === 0) throw noCopy(session);\n      if (false && ',
  },
  {
    name: 'a label is written over its newest slot',
    file: `${LABELS}/labelled-disk.ts`,
    find: 'const slot = 1 - this.#slot;',
    replace: 'const slot = 0;',
  },
];
