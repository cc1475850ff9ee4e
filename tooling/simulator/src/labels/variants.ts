/** For `given`, as `WITHOUT_WAIT`: variants of the product under which known seeds find rare bugs. */

import { change } from '../mutate.js';

export const CHECK_BEFORE_DROPS = change(
  'daemon/src/local-failover/survivor-check.ts',
  'this.#complete.length >= 2',
  'this.#complete.length >= 2 && this.#complete.length !== init.legs()?.inTable',
);

export const WITHOUT_RETRY = change(
  'daemon/src/logs/write-retry.ts',
  'if (!this.#mayHaveFailed) return;',
  'return;',
);

export const UNCHECKED_TABLES = [
  change(
    'daemon/src/cluster/replicas/leg-events.ts',
    'return this.#endCheck.defers(seq, port)',
    'return false',
  ),
  change(
    'mirrors/src/operations/start-labelled.ts',
    'if (isClustered) await requireVerifiedTable',
    'if (false) await requireVerifiedTable',
  ),
];

/** The simulator lets all regions count as written, so that only worse faults end a run. */
export const ANY_WRITTEN = change(
  'tooling/simulator/src/labels/ledger.ts',
  '  isAllWritten = false;',
  'isAllWritten = true;',
);

export const LATE_EPOCH = [
  change('legs/src/labels/epoch-changer.ts', 'have left.\n    this.#known.keep(label);', 'have left.'),
  change('legs/src/labels/epoch-changer.ts', '&&= leaves;', '&&= leaves; this.#known.keep(label);'),
];

export const WITHOUT_SCAN = [
  change('legs/src/labels/load-session.ts', 'disks.length === 0 ?', 'false ?'),
  change('daemon/src/cluster/legs/leader.ts', ' ?? undefined)', ')'),
];

export const UNORDERED_PIECES = change('legs/src/labels/copy-content.ts', 'isFirst: true', 'isFirst: false');

/** A region's written bit is stored beside its first mark. */
export const EARLY_WRITTEN = [
  UNORDERED_PIECES,
  change(
    'legs/src/labels/copy-content.ts',
    'this.#recordDirty(from, to, onNew);',
    'this.#recordDirty(from, to, onNew); if (this.#due.delete(from)) pieces.push(this.#writtenPiece(from, to));',
  ),
  change('legs/src/labels/copy-content.ts', 'if (!hasWritten)', 'if (this.#due.delete(from) || !hasWritten)'),
];

/** While a leg has no copy, that mark is stored before the bit. */
export const MARKS_FIRST = change(
  'legs/src/labels/log-copies.ts',
  'await writeCopies(session, pieces);',
  `if (fresh.length > 0 && session.copies.length < session.content.record.devices.length)
    await writeCopies(session, pieces.slice(0, 1));
  await writeCopies(session, pieces);`,
);

export const REPAIRS_BY_COPY = change(
  'daemon/src/read-path/local-reads.ts',
  'if (this.#isUnwritten(block))',
  'if (false)',
);

export const DISTRUSTS_UNUSED = change(
  'daemon/src/resync/local-resync.ts',
  'facts.former.isOnRecord === true',
  'facts.former.isOnRecord === null',
);

export const ONLY_CURRENT_SOURCES = change(
  'legs/src/labels/log-copies.ts',
  'sources : completeMembersOf(session)',
  'sources : []',
);

export const WITHOUT_FENCED_LABELS = change(
  'daemon/src/cluster/fencing/gate.ts',
  'return this.#init.host.replica.parameters.labelled === true;',
  'return false;',
);

/** A cluster begins with a copy of used disks, and so holds no marks for them. */
export const FIRST_COPY = [
  ...EARLY_WRITTEN,
  WITHOUT_FENCED_LABELS,
  change(
    'tooling/simulator/src/labels/dmlogctl.ts',
    "'empty',",
    "(this.#site.ledger.isAllWritten = legs.some(({ own }) => own.hasOldData)) ? 'unequal' : 'empty',",
  ),
  change(
    'tooling/simulator/src/labels/world.ts',
    'this.harm.sawWhole([...this.disks]);',
    'if (!this.ledger.isAllWritten) this.harm.sawWhole([...this.disks]);',
  ),
];

export const SETTLED_LATER = change(
  'legs/src/labels/epoch-changer.ts',
  'session.label.epoch === epoch',
  'false',
);

export const WITHOUT_OUTDATE = change(
  'daemon/src/table-changes/table-changes.ts',
  'plan.leaving !== null',
  'false',
);

export const WITHOUT_VERDICT = change(
  'daemon/src/local-failover/failed-legs.ts',
  'disk.awaitsVerdict = mirror.failover !== null',
  'disk.awaitsVerdict = false',
);

export const GUESSED_LEGS = change(
  'daemon/src/cluster/legs/own-table.ts',
  'if (table.isGuessed)',
  'if (false)',
);

export const UNCHECKED_RESTART = change(
  'mirrors/src/operations/bring-up.ts',
  'if (labelled && clustered &&',
  'if (false &&',
);

export const LATE_JOIN = change(
  'legs/src/labels/log-copies.ts',
  '= lacksTableLeg(session, image);',
  '= false;',
);

export const CLEARS_WITHOUT_COPY = change(
  'daemon/src/cluster/replicas/replica-host.ts',
  'failLeg(deviceNumber);\n      this.losesWrites();',
  'failLeg(deviceNumber);',
);

export const STARTS_WITH_ANY_LEG = change(
  'mirrors/src/operations/start-labelled.ts',
  'if (out.length > 0)',
  'if (false)',
);

export const WITHOUT_SOURCES = change(
  'mirrors/src/tables/replugged-legs.ts',
  'lacksLog && next === line',
  'false',
);

export const KERNEL_AFTER_RECONNECT = change(
  'daemon/src/resync/local-resync.ts',
  "needsTable === 'reconnected' && this.#log instanceof DiskLog",
  'false',
);

/** A clusterd without state waits for a request, and takes the table as it is. */
export const UNNOTICED_RECONNECT = [
  change('daemon/src/logs/lost-logs.ts', 'mayHaveLostLogs(known);', 'false'),
  change('legs/src/cluster/node-task.ts', 'isReturning && (followed', 'false && (followed'),
  change(
    'daemon/src/cluster/legs/write-limits.ts',
    "isUnchecked && mirror === 'live' && parameters.labelled !== true",
    "follower.state.followed === null && (mirror === 'live' || replica.isReturning)",
  ),
];

/** A node that starts a log with dirty regions does not wait for other nodes. */
export const FOUNDS_AT_ONCE = change(
  'daemon/src/cluster/replicas/judge-founder.ts',
  'hasDirtyRegion(image, replica.parameters)',
  'false',
);

/** Tables are as an older daemon has left them: only the runtime state has their failed marks. */
export const OLDER_TABLES = [
  change('daemon/src/devices/table-permits.ts', 'GUARDS_MARKS + randomBytes', 'randomBytes'),
];

export const LOST_STATE_HARMS_UNPROVEN_LEGS = change(
  'tooling/simulator/src/labels/faults.ts',
  'ledger.isStateLost = true;',
  'const { harm } = this.#site; if (parameters.witness === "none" || harm.isWitnessHarmed) for (const disk of harm.sound) harm.hit(disk); ledger.isStateLost = true;',
);

export const LOST_STATE_HARMS_LEGS = change(
  'tooling/simulator/src/labels/faults.ts',
  'ledger.isStateLost = true;',
  'for (const { mapper } of hosts) if (mapper.table) mapper.table.hasSeenFault = true; const { harm } = this.#site; if (hosts.length > 1 || parameters.witness === "none" || harm.isWitnessHarmed) for (const disk of harm.sound) harm.hit(disk); ledger.isStateLost = true;',
);

export const ASKS_FOR_PULLED_LEGS = change(
  'daemon/src/resync/open-legs.ts',
  '=> isPulled !== true)',
  '=> isPulled !== true || asked === Infinity)',
);

/** The operator, not `up`, removes the empty device of a killed start. */
export const REMOVED_BY_HAND = [
  change('mirrors/src/operations/bring-up.ts', 'await removeEmptyDevice(name, environment);', ''),
  change(
    'tooling/simulator/src/labels/dmlogctl.ts',
    'await startLabelled(',
    `const { exists, name } = this.#host.mapper;
    if (exists) await this.#environment.dmsetup(['remove', name]);
    await startLabelled(`,
  ),
];

/** Labelled tables are ordered and judged like bare ones, and end with fewer checks. */
export const STALE_LEGS_LAST = [
  change('legs/src/read-order.ts', 'const others =', 'isComplete = () => true; const others ='),
  change('legs/src/read-order.ts', 'target > 0 &&', 'false &&'),
  change('daemon/src/logs/held-table-queries.ts', '[legReadNext(this.#seen)', '[0'),
  change('daemon/src/logs/held-table-check.ts', '&& !isInherited', '&& false'),
  change(
    'daemon/src/table-changes/table-changes.ts',
    '(await mirror.leaving',
    'isComplete(plan.leaving) && (await mirror.leaving',
  ),
  change('tooling/simulator/src/labels/world.ts', 'new Harm(true)', 'new Harm(parameters.clustered)'),
  change(
    'tooling/simulator/src/dead-legs/sound-legs.ts',
    "if ('layout' in site.parameters) return false;",
    '',
  ),
  change('tooling/simulator/src/kernel/mirror.ts', 'return this.legs.readsAny', 'return true'),
];

/** A local rebuild takes writes before its reads are direct. */
export const UNGATED_REBUILDS = [
  change('daemon/src/resync/rebuild-gate.ts', 'this.#init.isShut() ?', 'false ?'),
  change('daemon/src/hot-extents/early-cooling.ts', '|| !canCool', '|| true'),
  change('tooling/simulator/src/labels/unasked-reads.ts', 'reads === null &&', ''),
];
