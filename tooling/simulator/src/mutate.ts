import { readFileSync } from 'node:fs';
import type { LegParameters } from './dead-legs/parameters.js';
import type { Family } from './families.js';
import type { PlotName } from './plot-names.js';

/**
 * A bug to plant: `find` stands exactly once in `file` (from the root of the repository) and is exchanged for
 * `replace`.
 */
export interface Mutation {
  readonly name: string;
  readonly file: string;
  readonly find: string;
  readonly replace: string;
  /** A seed that found it, and in which variation: played first. */
  readonly seed?: number;
  readonly variation?: number;
  /** Changes that are made with the bug and without. The seed must pass with them alone. */
  readonly given?: Mutation | readonly Mutation[];
  /** Of the worlds in which legs die, those that are worth a try. Default: all. */
  readonly needs?: (world: LegParameters) => boolean;
  /** Worlds that run this code, or in which the plot of this name is played. Default: all. */
  readonly on?:
    | 'cluster'
    | 'one machine'
    | 'large disk log'
    | 'another length'
    | 'several mirrors'
    | 'daemons alone die'
    | 'failed flushes'
    | 'failed flushes in a cluster'
    | 'failed fsyncs'
    | 'exchanged legs'
    | 'lost state'
    | 'marks ahead'
    | 'marks ahead in a cluster'
    | Family
    | PlotName;
}

/** The source with the bug in it. Throws where the source is not what the bug was made for. */
export function mutate(source: string, { name, file, find, replace }: Mutation): string {
  const parts = source.split(find);
  if (parts.length !== 2)
    throw new Error(`planted bug "${name}": its line stands ${parts.length - 1} times in ${file}, not once`);
  return parts.join(replace);
}

export function mutatedFile(root: string, mutation: Mutation): string {
  return mutate(readFileSync(`${root}/${mutation.file}`, 'utf8'), mutation);
}

/** A variant for `given`. `file` is in `packages`, unless it begins with `tooling/`. */
export const change = (file: string, find: string, replace: string): Mutation => ({
  name: `a variant of ${file}`,
  file: file.startsWith('tooling/') ? file : `packages/${file}`,
  find,
  replace,
});

/**
 * As `given`: the daemon checks the legs without waiting for earlier writes. The wait changes the course of
 * every run, and seeds that find a rare bug are costly to find again.
 */
export const WITHOUT_WAIT: Mutation = {
  name: 'check the legs before earlier writes have ended',
  file: 'packages/daemon/src/logs/device-io.ts',
  find: 'if (legs.writeCounters === undefined) return query();',
  replace: 'return query();',
};

/** The same, and the check counts as part of the flush, so that other nodes' checks wait for it. */
export const CHECK_WITHIN_FLUSH: readonly Mutation[] = [
  WITHOUT_WAIT,
  {
    name: 'check the legs within their flush',
    file: WITHOUT_WAIT.file,
    find: 'else legs.flush(end);',
    replace: `else legs.flush((error) => error !== null ? end(error) : this.#findFailure(legs, (failure, mirror) => {
      this.#flushes--;
      report(failure, mirror);
      for (const check of this.#afterFlush.splice(0)) check();
    }));`,
  },
];

/** The read path replaces a table without reading its letters. */
export const UNREAD_LETTERS: Mutation = {
  name: 'reads: forget a failed read at a reload',
  file: 'packages/daemon/src/read-path/read-path.ts',
  find: 'if (reads.events === this.#events ||',
  replace: 'if (true ||',
};

export const TRUSTED_EVENT: Mutation = {
  name: 'a restart takes any event for the end of the resync',
  file: 'packages/daemon/src/local-failover/leg-status-watch.ts',
  find: '|| isAmbiguous ',
  replace: '',
};

export const UNCHECKED_JOINS: Mutation = {
  name: 'a joining node does not wait until the others have checked their legs',
  file: 'packages/daemon/src/cluster/legs/follower.ts',
  find: 'if (!isJoining ||',
  replace: 'if (true ||',
};

export const UNRECORDED_IN_DROP: Mutation = {
  name: 'legs: acknowledge a write that a second leg fails during a drop',
  file: 'packages/daemon/src/local-failover/leg-changer.ts',
  find: 'this.isDropping = true;',
  replace: '',
};

export const UNSHARED_PULLS: Mutation = {
  name: 'a node does not tell the others which disks were pulled',
  file: 'packages/daemon/src/cluster/legs/reporter.ts',
  find: 'this.report.pulled = failures.pulled;',
  replace: '',
};

export const UNFINISHED_CORE_DROP = change(
  'daemon/src/local-failover/table-starts.ts',
  'isWhole && start === null ?',
  'false ?',
);

/** As `given`: a leg is tested with one read. The second read changes the course of runs with a dead leg. */
export const ONE_PAGE_TEST = change(
  'block-device/src/missing-legs.ts',
  'if (isOwnFault(error)) throw error;\n    return canReadPage',
  'if (error) throw error;\n    return canReadPage',
);

export const UNKEPT_REFUSAL = change(
  'daemon/src/cluster/legs/follower.ts',
  'this.#keep(WRONG, false);',
  'if (again === null) this.#keep(WRONG, false);',
);

export const UNCHECKED_BARE_END = change(
  'daemon/src/local-failover/served-legs.ts',
  'this.failover !== null && !this.acknowledgesFailed',
  'false',
);
export const UNCHECKED_CORE_END = change(
  'daemon/src/local-failover/served-legs.ts',
  '(this.#disk ?? this.memory) === null',
  'this.#disk === null',
);
export const UNCHECKED_SHARED_END = change(
  'daemon/src/cluster/replicas/leg-events.ts',
  '&& !host.coordinator.isHalted',
  '&& !host.coordinator.isHalted && log.parameters.labelled === true',
);
export const EARLY_FULL_COUNT = change(
  'daemon/src/leg-health/count-guard.ts',
  'if (!this.endsResync ||',
  'if (true ||',
);

/** As `given`: no check at the end of a bare table or of a resync. These checks change the course of most runs. */
export const UNCHECKED_ENDS: readonly Mutation[] = [
  UNCHECKED_BARE_END,
  UNCHECKED_SHARED_END,
  EARLY_FULL_COUNT,
];

/** As `given`: a disk is lost only while the record names another source. More faults change the course of a run. */
export const FEWER_FAULTS = change(
  'tooling/simulator/src/dead-legs/faults.ts',
  '(isPromised && sound.length > 0) ||',
  '',
);

/** As `given`: after lost writes a bare mirror keeps only its first leg complete. */
export const UNRECORDED_SURVIVORS: readonly Mutation[] = [
  change(
    'daemon/src/local-failover/failed-legs.ts',
    '&& mirror.isManaged',
    '&& mirror.labelled !== undefined',
  ),
  change('daemon/src/local-failover/survivor-check.ts', ' || outlivesFailure', ''),
  change('daemon/src/local-failover/table-starts.ts', 'mirror.labelled !== undefined &&', ''),
];

/** As `given`: a cluster's writer sends no second directive when the end of a rebuild has become durable. */
export const NEVER_TENTATIVE = change(
  'legs/src/failover/state-machine.ts',
  "draft.isTentative = record.state !== 'durable' &&",
  'draft.isTentative = false &&',
);

/** As `given`: a founder waits for no node that was lost during its join. */
export const FOUNDER_KNOWS_NO_LOSS = change(
  'cluster/src/membership/agreement.ts',
  'lost.length > 0',
  'false',
);

/** As `given`: the resync of a core log ends without a wait for pending fsyncs. That wait changes the course of a run. */
export const UNCOUNTED_CORE_WRITES = change(
  'daemon/src/local-failover/served-legs.ts',
  '() => this.#legCounters()',
  'undefined',
);

/** As `given`: the sync count of a restored core log waits for no check, and its table is not doubted. */
export const UNCHECKED_CORE_RESTART: readonly Mutation[] = [
  UNCOUNTED_CORE_WRITES,
  change('daemon/src/local-failover/served-legs.ts', ' || this.facts.quietEvents !== null', ''),
  change(
    'daemon/src/local-failover/leg-status-watch.ts',
    'CORE_START_MS_MAX = 5000',
    'CORE_START_MS_MAX = 200',
  ),
  change('daemon/src/logs/restore.ts', 'this.#reloaded.has(uuid)', 'false'),
];

/** A halted node tests the legs without waiting for the other nodes' suspends. */
export const EARLY_TESTS = change(
  'daemon/src/cluster/legs/follower.ts',
  'this.report.suspended = id;',
  'this.#retryAtMs = 0; return this.#testSurvivors(id, legs, reports);',
);

/** Only a held table that has reconnected copies what it reads. */
export const UNCOPIED_HELD_READS = change(
  'daemon/src/logs/held-table-queries.ts',
  'const { seq } = view;',
  'if (!disk.hasLostState || !facts.mayReadStale) return false; const { seq } = view;',
);

/** A daemon that has restored a loaded table does not look for a live one. */
export const LOADED_TABLES_KNOWN = change(
  'daemon/src/logs/lost-logs.ts',
  "log.state !== 'constructed' && ",
  '',
);

/** A daemon without its state takes a copied region for in sync, even with a single source. */
export const COPIES_AFTER_LOST_STATE = change('legs/src/resync-state.ts', '!hasLostState ||', 'true ||');

/** Such a daemon copies nothing from a single source, and answers "not in sync". */
export const KERNEL_AFTER_LOST_STATE = change(
  'daemon/src/resync/local-resync.ts',
  'this.copier.plan(state);',
  'this.copier.plan(disk.hasLostState && state.mode === ResyncMode.REBUILD && state.legs.length === 1 ? BY_KERNEL : state);',
);

/** A founder takes no absent node for lost. */
export const WITHOUT_ABSENT_NODES = change(
  'daemon/src/cluster/fencing/gate.ts',
  'if (listNodes !== null)',
  'if (false)',
);

/** The table of a lone labelled leg has no features. */
export const LONE_WITHOUT_LOG = change(
  'device-mapper/src/mirror-legs.ts',
  'isLabelled(mirror.log) ?',
  'false ?',
);

/** The kernel writes the dirty regions of a lone leg without the stand-in. */
export const UNWRITTEN_STAND_IN = change(
  'daemon/src/local-failover/served-legs.ts',
  'if (isLone) effects.value(1);',
  '',
);

/** As `given`: the same with a stand-in that fails flushes, which makes it harmless. */
export const FAILING_STAND_IN: readonly Mutation[] = [
  UNWRITTEN_STAND_IN,
  change('tooling/simulator/src/dead-legs/table.ts', 'path.isStandIn ||', ''),
];

const IDLE_KERNEL = 'daemon/src/cluster/resync/idle-kernel.ts';

/** A timer to wake an idle kernel outlives its reason. */
export const REPEATED_WAKES = change(IDLE_KERNEL, 'clearTimeout(this.#timer);', '');

/** No kernel is woken for work that no node has leased. */
export const UNWOKEN_KERNELS = change(IDLE_KERNEL, 'return isUnclaimed &&', 'return false &&');

/** A clustered table begins before its device's events are counted. */
export const EARLY_COUNT = change('daemon/src/cluster/replicas/leg-events.ts', 'this.#early ??= [];', '');

/** The kernel copies after a lost state, unless the log is on a disk and has failover. */
export const RECONNECTED_CORE_WORK = change(
  'daemon/src/logs/served-log.ts',
  'hasDevices &&',
  'this.#guards.reconnect !== null && this.#failover !== null && this.wantsReload &&',
);

/** The check at the end of a local table does not outlast a lost reply. */
export const SHORT_END_CHECK = change(
  'daemon/src/local-failover/survivor-check.ts',
  'msMax: STATUS_MS_MAX',
  'msMax: FLUSH_MS_MAX',
);

/** A daemon takes over a repair only from the order of the read path's legs. */
export const UNKEPT_REPAIRS = change(
  'daemon/src/repair/repairs.ts',
  'legs.join() !== this.#kept.join()',
  'false',
);

/** A leg without a copy of the log is reported once, and not at each first write that it misses. */
export const SINGLE_COPY_REPORT = change(
  'legs/src/labels/log-copies.ts',
  'fresh.length > 0 && session.failed.size > 0',
  'false',
);

/** Only the lowest node with the chosen state reads the image, as beside an older daemon. */
export const WITHOUT_TURNS = change(
  'cluster/src/membership/agreement.ts',
  'takesTurns: true',
  'takesTurns: false',
);

/** A node without its state does not wait until the written regions are known. */
export const UNAWAITED_WRITTEN = change(
  'cluster/src/node/mirror-lifecycle.ts',
  'awaitsWritten(this.#core, state, this.#reconnected)',
  'false',
);

/** A member sends its abandoned history once in each ring. */
export const SINGLE_MERGE = change(
  'cluster/src/membership/agreement.ts',
  'this.#core.previous.sendAgain();',
  '',
);

/** A labelled table in use is refused like a start. */
export const REFUSED_RECONNECT = change(
  'cluster/src/node/io-completions.ts',
  'core.parameters.labelled === true',
  'false',
);

/** A node that reloads misses the failures that were reported during its suspend. */
export const OLD_REPORTS = change(
  'daemon/src/cluster/legs/follower.ts',
  '(report) => report ?? []',
  '() => []',
);

/** A node without its state uses only the written regions that it reads itself. */
export const UNSHARED_WRITTEN = change(
  'cluster/src/node/used-table.ts',
  'image?.everDirty.all(clean) ?? null',
  'null',
);
