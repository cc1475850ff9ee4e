import { CHECK_WITHIN_FLUSH, type Mutation, WITHOUT_WAIT } from '../mutate.js';

const LABELS = 'packages/legs/src/labels';

/** A founder leaves the check of the witness to `dmlogctl up`. */
const WITHOUT_PROOF: Mutation = {
  name: 'without the proof of a founder',
  file: 'packages/daemon/src/cluster/replicas/judge-founder.ts',
  find: 'refuseUnproven(found, coordinator)',
  replace: 'found',
};

const change = (file: string, find: string, replace: string): Mutation => ({
  name: `without a guard in ${file}`,
  file: `packages/${file}`,
  find,
  replace,
});

/** As `WITHOUT_WAIT`: the guards below change the course of the runs that find rare bugs. */
const CHECK_BEFORE_DROPS = change(
  'daemon/src/failover/survivor-check.ts',
  'complete.length < 2',
  'complete.length < 2 || complete.length === inTable',
);
const WITHOUT_RETRY = change('daemon/src/logs/write-retry.ts', 'if (!this.#hasFailed ||', 'if (true ||');
const UNCHECKED_TABLES = [
  change('daemon/src/cluster/replicas/leg-events.ts', 'if (!isDue ||', 'if (true ||'),
  change(
    'mirrors/src/operations/start-labelled.ts',
    'if (isClustered) await requireVerifiedTable',
    'if (false) await requireVerifiedTable',
  ),
];
const LATE_EPOCH = [
  change('legs/src/labels/log-copies.ts', 'have left.\n    this.#recordEpoch(label);', 'have left.'),
  change('legs/src/labels/log-copies.ts', '&&= leaves;', '&&= leaves; this.#recordEpoch(label);'),
];
const WITHOUT_SCAN = [
  change('legs/src/labels/log-copies.ts', 'disks.length === 0 ?', 'false ?'),
  change('daemon/src/cluster/legs/leader.ts', ' ?? undefined)', ')'),
];

/** Bugs that the worlds with labels have to find. */
export const LABEL_BUGS: readonly Mutation[] = [
  {
    name: 'an epoch is written after the acknowledgement',
    seed: 7_000_001,
    on: 'labels',
    file: `${LABELS}/log-copies.ts`,
    find: 'if (this.#needsEpoch(session)) await this.#change(session, {});',
    replace: 'if (this.#needsEpoch(session)) queueMicrotask(() => void this.beginEpoch({}).catch(() => {}));',
  },
  {
    name: 'a new writer trusts a leg that has left',
    seed: 8_660_052,
    on: 'shared labels',
    file: 'packages/daemon/src/cluster/replicas/replica-host.ts',
    find: 'init.labelled.shareEpochs?.(this.#epoch);',
    replace: '',
  },
  {
    name: 'a leg comes back without its copy of the log',
    seed: 8_680_393,
    given: [...CHECK_WITHIN_FLUSH, ...UNCHECKED_TABLES],
    on: 'shared labels',
    file: 'packages/legs/src/labels/log-copies.ts',
    find: 'this.#session?.failed.keys() ?? []',
    replace: '[]',
  },
  {
    name: 'a pulled leg hides the others from a writer that is being removed',
    seed: 8_681_638,
    given: [WITHOUT_PROOF, ...UNCHECKED_TABLES, ...LATE_EPOCH, ...WITHOUT_SCAN],
    on: 'shared labels',
    file: 'packages/daemon/src/devices/labelled-store.ts',
    find: 'skipsPulled: true',
    replace: 'skipsPulled: false',
  },
  {
    ...WITHOUT_PROOF,
    name: 'a stale leg founds the log beside a waiting node',
    seed: 8_720_386,
    given: [...UNCHECKED_TABLES, ...LATE_EPOCH, ...WITHOUT_SCAN],
    on: 'shared labels',
  },
  {
    name: 'a writer leaves the group during its write',
    seed: 8_730_202,
    given: [...UNCHECKED_TABLES, ...LATE_EPOCH],
    on: 'shared labels',
    file: 'packages/daemon/src/cluster/replicas/replica-host.ts',
    find: 'this.io.whenWritten(run)',
    replace: 'run()',
  },
  {
    name: 'up accepts a table that clusterd has refused',
    seed: 8_731_118,
    on: 'shared labels',
    file: 'packages/mirrors/src/operations/start-labelled.ts',
    find: 'if (isClustered) await requireVerifiedTable(name, uuid, connect, environment);',
    replace: '',
  },
  {
    name: 'members doubt regions that the image calls clean',
    seed: 8_750_196,
    on: 'shared labels',
    file: 'packages/cluster/src/membership/hello-round.ts',
    find: 'return canAll &&',
    replace: 'return false &&',
  },
  {
    name: 'the nodes keep only a leg without a copy of the log',
    seed: 8_751_048,
    on: 'shared labels',
    file: 'packages/daemon/src/devices/labelled-store.ts',
    find: 'return this.copies.droppedLegs;',
    replace: 'return [];',
  },
  {
    name: 'a node judges its table after another has founded the log',
    seed: 8_750_953,
    on: 'shared labels',
    file: 'packages/daemon/src/cluster/replicas/judge-founder.ts',
    find: "      replica.member?.phase === 'founding'\n",
    replace: 'true',
  },
  {
    name: 'a clustered table stays after its failed FLUSH',
    seed: 8_761_051,
    on: 'shared labels',
    file: 'packages/daemon/src/cluster/replicas/replica-host.ts',
    find: '!steering.failsFlush',
    replace: 'false',
  },
  {
    name: 'a part of a label counts as old data',
    seed: 8_760_306,
    on: 'shared labels',
    file: 'packages/mirrors/src/labels/format.ts',
    find: 'at > 0 ||',
    replace: 'true ||',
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
    seed: 7_700_448,
    given: [WITHOUT_WAIT, CHECK_BEFORE_DROPS],
    on: 'labels',
    file: `${LABELS}/log-copies.ts`,
    find: 'this.#isInUse && hasOnlyStale(session)',
    replace: 'false',
  },
  {
    name: 'a reconnected kernel writes one leg before that is on record',
    seed: 7_100_224,
    on: 'labels',
    file: 'packages/daemon/src/logs/served-log.ts',
    find: 'this.#isRecordDue && view',
    replace: 'false && view',
  },
  {
    name: 'a labelled table begins without its log',
    seed: 7_700_168,
    on: 'labels',
    file: 'packages/daemon/src/logs/labelled-start.ts',
    find: 'this.#mayHold = legs?.[0]?.holdsWrites !== false;',
    replace: '',
  },
  {
    name: 'a restart forgets the epoch',
    seed: 7_700_298,
    given: [WITHOUT_WAIT, CHECK_BEFORE_DROPS],
    on: 'labels',
    file: 'packages/daemon/src/state/epoch-store.ts',
    find: 'reached: isRestored ?',
    replace: 'reached: false ?',
  },
  {
    name: 'a reload calls a leg complete that has lost its copy',
    seed: 7_700_115,
    given: [WITHOUT_WAIT, CHECK_BEFORE_DROPS],
    on: 'labels',
    file: 'packages/daemon/src/failover/served-legs.ts',
    find: 'if (this.labelled !== undefined) this.#disk?.distrust(0, 0);',
    replace: '',
  },
  {
    name: 'a new leg meets the clean bits of before',
    seed: 7_804_115,
    given: [WITHOUT_WAIT, CHECK_BEFORE_DROPS],
    on: 'labels',
    file: `${LABELS}/log-copies.ts`,
    find: 'repairs.push(...content.doubtWritten());',
    replace: ';',
  },
  {
    name: 'a lone leg without its record gets a full count',
    seed: 7_804_164,
    given: [CHECK_BEFORE_DROPS, WITHOUT_RETRY],
    on: 'labels',
    file: 'packages/daemon/src/failover/served-legs.ts',
    find: 'this.labelled !== undefined && this.recorded === null',
    replace: 'false',
  },
];

/** Bugs that `play.ts` has to find. */
export const COPY_BUGS: readonly Mutation[] = [
  {
    name: 'a leg leaves without the witness',
    file: `${LABELS}/log-copies.ts`,
    find: 'if (leaves && !isForced) throw unwritableWitness(session.label);',
    replace: '',
  },
  {
    name: 'a joiner may be the only member',
    seed: 2186,
    file: `${LABELS}/log-copies.ts`,
    // Most joiners are stale, so the next line would stop them.
    find: 'session.copies.every((copy) => joiners.includes(copy))) throw noCopy(session);\n      const areLegs = ',
    replace: 'session.copies.length === 0) throw noCopy(session);\n      const areLegs = false && ',
  },
  {
    name: 'a label is written over its newest slot',
    file: `${LABELS}/labelled-disk.ts`,
    find: 'const slot = 1 - this.#slot;',
    replace: 'const slot = 0;',
  },
];
