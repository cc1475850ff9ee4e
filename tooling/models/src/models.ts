/**
 * The models, and the verdict that each search has to end with.
 *
 * A region is unequal if a writer died in it. Each leg then has all acknowledged data. A leg that is
 * new or was away lacks regions. The comments in the models cite these rules by number:
 *
 * 1. Every write goes to every leg of the table.
 * 2. Reads come from complete legs only.
 * 3. dmlog copies, from whichever complete leg can be read.
 * 4. One state machine decides about legs.
 * 5. Tables are a function of that state.
 * 6. Clean only after a positive check.
 * 7. A timeout may only choose the pessimistic branch.
 * 8. A leg is dropped only after the others have proved that they work.
 *
 * To see the steps of a failure without safeguard 3, run this in an empty folder:
 *
 *     cp "$REPOSITORY"/tooling/models/[a-z]*.pml . && spin -a direct.pml
 *     cc -O1 -w -DSAFETY -DNOREDUCE -o pan pan.c
 *     export WITHOUT=3 WRITES=2 FAULTS=2
 *     ./pan -E -n && ./pan -r
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

export interface Model {
  readonly file: string;
  /** So many writes and faults are played. With all rules kept, every promise holds. */
  readonly writes: number;
  readonly faults: number;
  /** For each rule, the promise that the search finds broken first when the rule is taken out. */
  readonly counterChecks: Readonly<Record<string, string>>;
}

export const MODELS: readonly Model[] = [
  {
    file: 'writes.pml',
    writes: 3,
    faults: 3,
    counterChecks: {
      WRITE_ALL_LEGS: 'cleanButUnequal',
      COPY_BEFORE_READ: 'staleRead',
      FLUSH_WAITS_FOR_COPY: 'cleanButUnequal',
      CHECK_BEFORE_COPY: 'staleRead',
      LEGS_WITH_REGIONS: 'cleanButUnequal',
      HALT_ALL_NODES: 'staleRead',
      FLUSH_BEFORE_CLEAN: 'cleanButUnequal',
      CHECK_ON_ALL_NODES: 'cleanButUnequal',
      WAIT_FOR_FENCE: 'cleanButUnequal',
      DEATH_VOIDS_COPY: 'cleanButUnequal',
      ERRORS_COME_FIRST: 'cleanButUnequal',
      A_WITNESS_LIVES: 'staleRead',
    },
  },
  {
    file: 'drops.pml',
    writes: 3,
    faults: 5,
    counterChecks: {
      PROVE_SURVIVORS: 'deadLegKept',
      AVOID_PULLED_LEGS: 'completeLegLacksWrite',
    },
  },
  {
    file: 'epochs.pml',
    writes: 2,
    faults: 3,
    counterChecks: {
      EPOCH_BEFORE_ACK: 'staleLegWins',
      LONE_LEG_NEEDS_WITNESS: 'noNewestLabel',
      WITNESS_BEFORE_SETTLED: 'noNewestLabel',
      LEAVING_COUNTS: 'noNewestLabel',
      MARK_ON_ALL_COPIES: 'cleanButUnequal',
      CLEAN_WINS: 'cleanButUnequal',
    },
  },
  {
    file: 'shared-epochs.pml',
    writes: 2,
    faults: 6,
    counterChecks: {
      CONFIRM_BEFORE_SETTLED: 'legsDiverge',
      REFUSE_MISSED_EPOCH: 'legsDiverge',
      RETURN_NEEDS_PROOF: 'legsDiverge',
      JOINER_LEARNS_EPOCH: 'legsDiverge',
    },
  },
  {
    file: 'direct.pml',
    writes: 3,
    faults: 3,
    counterChecks: {
      READ_PATH_LOSES_FIRST: 'staleRead',
      READ_PATH_GAINS_AFTER_COPY: 'staleRead',
      RECORD_BEFORE_TABLE: 'cleanButUnequal',
      CHECK_SEES_LOGGED: 'completeLegLacksWrite',
      CHECK_SEES_DIRECT: 'completeLegLacksWrite',
      LETTERS_BEFORE_RELOAD: 'cleanButUnequal',
      DURABLE_BEFORE_HOT: 'cleanButUnequal',
      DRAIN_BEFORE_CLEAN: 'cleanButUnequal',
      COLD_DURING_REBUILD: 'completeLegLacksWrite',
      COLD_DURING_COPY: 'completeLegLacksWrite',
      COLD_BEFORE_OPEN: 'cleanButUnequal',
      RESTART_READS_ROUTES: 'cleanButUnequal',
      RESTART_WAITS_FOR_COMMANDS: 'cleanButUnequal',
      A_WITNESS_LIVES: 'completeLegLacksWrite',
    },
  },
];

export const pathOf = (file: string): string => join(import.meta.dirname, '..', file);

/** The numbers of a model's rules, by name: the defines above its `KEEPS`. */
export async function rulesOf(file: string): Promise<ReadonlyMap<string, number>> {
  const [head = ''] = (await readFile(pathOf(file), 'utf8')).split('#define KEEPS');
  const defines = [...head.matchAll(/^#define (\w+) (\d+)$/gm)];
  return new Map(defines.map(([, name = '', number]) => [name, Number(number)]));
}
