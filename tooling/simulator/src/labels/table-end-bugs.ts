import { change, type Mutation } from '../mutate.js';
import { EARLY_DTR, UNAWAITED_DROP, UNFLUSHED_DOWN } from '../undone-mends.js';

/** Bugs that lose what is known of the legs when a table or its daemon ends. */
export const TABLE_END_BUGS: readonly Mutation[] = [
  {
    ...change('legs/src/labels/start.ts', 'left.length === 0 || !hasSource', 'true'),
    name: 'end: a leg that has left is the source of the next start',
    seed: 3_412_000_113,
    on: 'all faults and shared labels',
  },
  {
    ...change('daemon/src/local-failover/survivor-check.ts', 'if (isRemoved && ', 'if (false && '),
    name: 'end: a leg that fails the flush of a removal stays complete',
    seed: 107_504_041,
    on: 'labels',
    given: UNFLUSHED_DOWN,
  },
  {
    ...UNFLUSHED_DOWN,
    name: "end: a cluster's last node leaves writes in the legs' caches",
    seed: 108_504_065,
    on: 'shared labels',
  },
  {
    ...change(
      'daemon/src/cluster/legs/leg-notes.ts',
      'if (!this.#host.replica.operational) return [];',
      'if (directive === null) return [];',
    ),
    name: 'end: a writer that leaves and returns at once takes its report of a lost cache along',
    seed: 3_512_504_054,
    given: UNAWAITED_DROP,
    on: 'all faults and shared labels',
  },
  {
    ...change(
      'daemon/src/cluster/legs/follower.ts',
      'peerReports?.(true).includes(undefined) === true',
      'false',
    ),
    name: 'join: a node starts with a leg that was pulled under a node without a daemon',
    seed: 3_508_660_149,
    on: 'shared labels',
  },
  {
    ...UNAWAITED_DROP,
    name: 'end: the last node leaves before the drop of a leg that has failed its flush',
    seed: 3_612_504_071,
    on: 'all faults and shared labels',
  },
  {
    ...EARLY_DTR,
    name: 'end: a hand-over overtakes the last write of a destroyed log',
    seed: 3_707_505_035,
    on: 'labels',
  },
  {
    ...change(
      'daemon/src/logs/write-retry.ts',
      'GET_RESYNC_WORK) this.#gate.holds(type, effects);',
      'GET_RESYNC_WORK);',
    ),
    name: 'a lone leg that has lost its state takes three queries for a suspend',
    seed: 3_707_505_020,
    given: EARLY_DTR,
    on: 'labels',
  },
  {
    ...change('daemon/src/resync/local-resync.ts', '!isRefused && (await', 'false && (await'),
    name: 'end: a removal during a reload makes a good leg stale',
    seed: 3_707_570_034,
    on: 'labels',
  },
  {
    ...change('daemon/src/read-path/local-reads.ts', 'labelled !== undefined && mayHaveStaleLeg', 'false'),
    name: 'lost state: a labelled table with a stale leg takes reads',
    seed: 4_311_520_100,
    on: 'all faults and labels',
  },
  {
    ...change('daemon/src/cluster/resync/shared-copier.ts', '? heldPlan : lastPlan', '? null : lastPlan'),
    name: 'lost state: a node that cannot identify its first leg keeps reads on it',
    seed: 3_812_595_002,
    on: 'all faults and shared labels',
  },
  {
    ...change(
      'daemon/src/logs/write-retry.ts',
      '&& this.#mayHaveFailed &&',
      '&& this.#hasFailed === true &&',
    ),
    name: 'end: refresh fails the writes that a restarted daemon keeps waiting',
    seed: 2_207_401_104,
    on: 'labels',
  },
  {
    ...change(
      'mirrors/src/operations/start-labelled.ts',
      'record: corrected, ...change });',
      'record: checked, ...change });',
    ),
    name: 'end: up lets a leg leave that is there, and needs the witness for that',
    seed: 3_807_500_105,
    on: 'labels',
  },
  {
    ...change('daemon/src/read-path/local-reads.ts', 'return places ?', 'return false ?'),
    name: 'end: a daemon that cannot read the log of a rebuild sends reads through the mirror',
    seed: 4_107_401_093,
    on: 'labels',
  },
  {
    ...change(
      'daemon/src/logs/held-table-queries.ts',
      'if (facts.hasGate) return',
      'if (facts.hasGate || !disk.hasLostState) return',
    ),
    name: 'end: the suspend of a held table lets a write pass without its mark',
    seed: 4_407_700_239,
    on: 'labels',
  },
  {
    ...change('legs/src/labels/start.ts', "replugged.includes(identity ?? '') ||", ''),
    name: 'end: a leg that was pulled with writes in its cache is the source of the next start',
    seed: 4_711_504_076,
    on: 'all faults and labels',
  },
  {
    ...change('legs/src/labels/log-copies.ts', 'this.members?.includes(id) !== true', 'false'),
    name: 'a leg without the log gets a copy of a region that it does not know',
    seed: 5_207_700_172,
    on: 'labels',
  },
  {
    ...change('daemon/src/devices/labelled-store.ts', 'this.hasUnnamedLeg = true;', ''),
    name: 'a leg that was taken for another gets a first write',
    seed: 5_207_540_031,
    on: 'labels',
  },
  {
    ...change('legs/src/labels/known-epoch.ts', 'this.#access.isAlone?.() === true', 'false'),
    name: 'lost state: a table goes on although the leg that it lacks is newer',
    seed: 5_307_540_111,
    on: 'labels',
  },
  {
    ...change('daemon/src/local-failover/leg-changer.ts', 'throw new TableReplaced();', 'return;'),
    name: 'a drop replaces a table for which it was not planned',
    seed: 5_307_500_003,
    on: 'labels',
  },
  {
    ...change('daemon/src/resync/local-resync.ts', '{ ...stored, tracksLegs: true }', 'stored'),
    name: 'end: equal legs are not compared after a drop whose suspend found no daemon',
    seed: 5_411_510_042,
    on: 'all faults and labels',
  },
  {
    ...change('legs/src/labels/labelled-disk.ts', 'found.label.leg === id', 'true'),
    name: "a leg that has taken the witness's device number is written as the witness",
    seed: 5_607_600_342,
    on: 'labels',
  },
  {
    ...change('mirrors/src/labels/disks.ts', ' | constants.O_DSYNC', ''),
    given: change(
      'mirrors/src/labels/disks.ts',
      'await file.write(source, 0, source.byteLength, at)',
      'await file.write(source, 0, source.byteLength, at).finally(() => file.datasync())',
    ),
    name: "a killed daemon leaves a slot of the witness's file in the cache",
    seed: 5_707_505_075,
    on: 'labels',
  },
  {
    ...change('daemon/src/read-path/read-path.ts', 'this.#wanted = CLOSED;', ''),
    name: 'reads count as direct although their table was refused',
    seed: 5_711_595_080,
    on: 'all faults and labels',
  },
  {
    ...change('daemon/src/cluster/resync/shared-copier.ts', 'return isSuspect ?', 'return false ?'),
    name: 'a cluster copies a region to a leg whose log does not know it',
    seed: 5_912_530_021,
    on: 'all faults and shared labels',
  },
  {
    ...change('legs/src/labels/log-copies.ts', 'this.#rereadContent = earlier;', ''),
    name: 'all regions become written because the log is being read again',
    seed: 6_108_505_018,
    on: 'shared labels',
  },
  {
    ...change('daemon/src/logs/served-log.ts', 'this.#guards.retry?.isWaiting !== true', 'true'),
    name: 'lost state: the reload fails writes that wait for the witness',
    seed: 6_211_505_047,
    on: 'all faults and labels',
  },
  {
    ...change('mirrors/src/operations/labelled-legs.ts', 'absentOf(label, []).includes(own.leg)', 'false'),
    name: 'a disk is labelled anew before it has left',
    seed: 6_407_505_066,
    on: 'labels',
  },
  {
    ...change('daemon/src/logs/image-start.ts', 'labelled?.waitForProof', 'undefined'),
    name: 'lost state: a lone leg without proof is taken for an unreadable one',
    seed: 6_707_540_075,
    on: 'labels',
  },
  {
    ...change('daemon/src/read-path/plan.ts', ', closesIndirect: true }', ' }'),
    name: 'reads go on through a mirror whose first leg is stale',
    seed: 6_707_540_075,
    on: 'labels',
  },
  {
    ...change('daemon/src/local-failover/failed-legs.ts', 'init.disk?.failedLeg ?? null', 'null'),
    name: 'a restarted daemon does not know which leg has failed a flush',
    seed: 6_807_500_103,
    on: 'labels',
  },
];
