import { errorText, withTimeout } from '@dmlog/base';
import {
  type Dmsetup,
  formatMirrorLine,
  type MirrorLine,
  parseMirrorLine,
  withLegs,
} from '@dmlog/device-mapper';
import { idsOf, isCopying, type Leg, legsAt, planLocalChange, without } from '@dmlog/legs/internal';
import type { LogRegistry } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import { TABLE_LOCK_PATH, type TableLock, withTableLock } from '@dmlog/mirrors/internal';
import { type LegSearch, requireSameDisks } from '../failover/leg-search.js';
import { failsTest } from '../local-failover/probe-legs.js';
import type { LegChange, MirrorChanges, Served } from '../requests/served.js';
import { LiveTable } from './live-table.js';

/** A reload waits for the I/O under way, and a dying disk may take half a minute to fail it. */
const LOCK_MS_MAX = 45_000;
/** A leg that takes longer for a flush and a read is no source. */
const TEST_MS_MAX = 10_000;

interface TableChangesInit {
  readonly logs: LogRegistry<Served>;
  readonly run: Dmsetup;
  readonly search: LegSearch;
  /** Returns a table lock that also keeps out the other reloads of this process. */
  readonly openLock: () => TableLock;
}

/**
 * Changes the tables of local labelled mirrors when an operator asks, with or without failover
 * (docs/internals/failover.md).
 */
export class TableChanges {
  /** A change holds the table lock. Another daemon would not know the permit of its table. */
  isBusy = false;
  readonly #init: TableChangesInit;

  constructor(init: TableChangesInit) {
    this.#init = init;
  }

  /** Undefined: the mirror is clustered, or has no labels. */
  of({ name: { uuid }, parameters, shared }: Served): MirrorChanges | undefined {
    if (shared !== undefined || parameters.labelled !== true) return undefined;
    const outcomeOf = (change: Promise<void>): Promise<string | null> => change.then(() => null, errorText);
    return {
      changeLegs: (change) => outcomeOf(this.#changeLegs(uuid, change)),
      grow: (sectors) => outcomeOf(this.#withTable(uuid, (table) => grow(table, sectors))),
      copyRegions: (source, runs) =>
        outcomeOf(this.#withTable(uuid, (table) => copyRegions(table, source, runs))),
    };
  }

  async #changeLegs(uuid: string, { add, first, remove }: LegChange): Promise<void> {
    if (first !== undefined) return this.#withTable(uuid, (table) => putFirst(table, first));
    // A leg may hang, and the failover of all mirrors waits for the lock. So the test runs without it.
    const working = await this.#testLegs(await this.#withTable(uuid, async (table) => table), remove);
    return this.#withTable(uuid, async (table) => {
      const added = add === undefined ? null : await newLeg(table, add);
      const failed = await table.findFailed(false);
      const untested = idsOf(without(table.legs.used, working));
      await change(table, { add: added, remove: remove ?? null }, [...failed, ...untested]);
    });
  }

  /**
   * The complete legs that pass a test. An idle mirror does not notice a dead leg (rule: the survivor proves
   * that it works).
   */
  async #testLegs({ mirror, legs }: LiveTable, leaving: string | undefined): Promise<Leg[]> {
    const staying = legs.used.filter((leg) => isComplete(leg) && leg.id !== leaving);
    const fails = await Promise.all(
      staying.map((leg) => withTimeout(failsTest(mirror, leg, this.#init.search), TEST_MS_MAX)),
    );
    return staying.filter((_, at) => fails[at] === false);
  }

  #withTable<Result>(uuid: string, work: (table: LiveTable) => Promise<Result>): Promise<Result> {
    const { logs, run, openLock } = this.#init;
    return withTableLock(openLock(), { waitMs: LOCK_MS_MAX, onLate }, async () => {
      this.isBusy = true;
      try {
        return await work(await LiveTable.find(run, logs.withUuid(uuid)));
      } finally {
        this.isBusy = false;
      }
    });
  }
}

function onLate(): never {
  throw new Error(
    `tables have been locked for ${LOCK_MS_MAX / 1000} s: lslocks names the process, by its lock on ${TABLE_LOCK_PATH}. Try again when it has ended`,
  );
}

/** The disk has the label of a new leg. */
async function newLeg({ labelled }: LiveTable, deviceNumber: string): Promise<Leg> {
  const { identity, name, sequence } = await labelled.look(deviceNumber);
  if (identity === null) throw new Error(`${name} has no label of this mirror`);
  const offsetSectors = labelled.offsetOf(identity);
  return { id: identity, identity, name, deviceNumber, sequence, offsetSectors, staleSince: 0, isNew: true };
}

async function putFirst(table: LiveTable, deviceNumber: string): Promise<void> {
  const [leg] = legsAt(table.legs.used, [deviceNumber]);
  const request = { add: null, remove: null, first: leg?.id ?? '' };
  return change(table, request, await table.findFailed(true));
}

async function change(
  table: LiveTable,
  request: Parameters<typeof planLocalChange>[1],
  unsound: readonly string[],
): Promise<void> {
  const { mirror, labelled, legs } = table;
  const { add } = request;
  const plan = planLocalChange(legs, request, unsound);
  if (typeof plan === 'string') throw new Error(plan);
  if (plan === null) return;
  if (plan.leaving !== null && (await mirror.leaving?.outdate(plan.leaving.id)) !== true)
    throw new Error(`leg ${plan.leaving.name} cannot be recorded as stale: see dmlogctl status`);
  const places = plan.used.map((leg) => {
    const { deviceNumber, offsetSectors } = leg.id === add?.id ? add : leg;
    return { device: deviceNumber ?? '', offsetSectors };
  });
  await table.reload(
    (line) => withLegs(plan.needsNewLog ? withNewLog(line) : line, places, true),
    () => requireSameDisks(labelled.look, add === null ? [] : [add]),
  );
}

const edit = (line: string, change: (mirror: MirrorLine) => Partial<MirrorLine>): string => {
  const mirror = parseMirrorLine(line) as MirrorLine;
  return formatMirrorLine({ ...mirror, ...change(mirror) });
};

const withNewLog = (line: string): string =>
  edit(line, ({ log }) => ({ log: { ...log, args: [...log.args, 'sync'] } }));

/**
 * The log changes the labels when the longer table begins. The kernel refuses a table with a leg that is too
 * small.
 */
async function grow(table: LiveTable, sectors: number): Promise<void> {
  const { legs, mirror } = table;
  if (sectors <= mirror.sectors) return;
  // A leg that is away might be too small when it returns.
  if (legs.missing.length > 0 || isCopying(legs))
    throw new Error('not all its legs are complete: see dmlogctl status');
  return table.reload((line) => edit(line, () => ({ lengthSectors: String(sectors) })));
}

/** The next table copies what is dirty from its first leg. */
async function copyRegions(
  table: LiveTable,
  source: string,
  runs: readonly (readonly [number, number])[],
): Promise<void> {
  const failed = await table.findFailed(true);
  const [first] = table.legs.used;
  if (first?.deviceNumber !== source || !isComplete(first) || failed.includes(first.id))
    throw new Error(`${source} is no longer its first leg, or has failed`);
  for (const [from, last] of runs) table.log.distrust(from, last + 1);
  return table.reload((line) => line);
}
