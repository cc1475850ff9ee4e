import { KERNEL_COPIES } from '../kernel-copies.js';
import { UNGATED_REBUILDS } from '../labels/variants.js';
import {
  FAILING_STAND_IN,
  type Mutation,
  NEVER_TENTATIVE,
  UNCHECKED_ENDS,
  UNCHECKED_JOINS,
} from '../mutate.js';
import { LARGE_HOT_BYTES, type LegParameters } from './parameters.js';

const HOT_STATE = 'packages/daemon/src/hot-extents/hot-state.ts';
const HOT_PATH = 'packages/daemon/src/hot-extents/hot-path.ts';
const ALONE = 'hot extents and dead legs';
const SHARED = 'hot extents and shared dead legs';

/** A table for routes is quicker than a write of the log, and an extent has clean regions. */
const hasSlowMarks = ({
  logWriteMsMax,
  commandMsMax,
  lazyClear,
  hotBytesMax,
  regionCount,
}: LegParameters): boolean =>
  logWriteMsMax >= 200 &&
  commandMsMax <= 200 &&
  lazyClear.milliseconds <= 100 &&
  lazyClear.regionsMax > 2 &&
  hotBytesMax === LARGE_HOT_BYTES &&
  regionCount > 3;

/** Planted bugs of direct writes. */
export const HOT_BUGS: readonly Mutation[] = [
  {
    name: 'hot extents: hot before the mark is durable',
    seed: 5_000_081,
    file: HOT_STATE,
    on: ALONE,
    needs: hasSlowMarks,
    find: 'if (!isDurable) return',
    replace: 'if (false) return',
  },
  {
    name: 'hot extents: hot before the mark is durable (cluster)',
    seed: 6_000_816,
    given: [NEVER_TENTATIVE, ...KERNEL_COPIES, UNCHECKED_JOINS, ...UNCHECKED_ENDS],
    file: 'packages/cluster/src/node/hot-marks.ts',
    on: SHARED,
    needs: hasSlowMarks,
    find: ' && commits.isSettled(this.#serial)',
    replace: '',
  },
  {
    name: 'hot extents: clean before the drain',
    seed: 5_000_003,
    file: HOT_STATE,
    on: ALONE,
    needs: ({ lazyClear, commandMsMax }) => lazyClear.milliseconds <= 100 && commandMsMax >= 200,
    find: '    return { keep, route };',
    replace: '    return { keep: route ?? keep, route };',
  },
  {
    name: 'hot extents: hot during a rebuild',
    seed: 5_000_125,
    variation: 8,
    file: HOT_PATH,
    on: ALONE,
    needs: ({ resyncRateMax, regionCount, faults, load }) =>
      resyncRateMax !== 0 && regionCount > 3 && faults.includes('replace') && load >= 0.1,
    find: 'hot.obstacle() ?? readsObstacle ?? ',
    replace: '',
    given: [...FAILING_STAND_IN, ...UNCHECKED_ENDS, ...UNGATED_REBUILDS],
  },
  {
    name: 'hot extents: forget them at a restart',
    seed: 5_000_011,
    file: 'packages/log/src/disk-log.ts',
    on: ALONE,
    needs: ({ lazyClear, faults }) => lazyClear.milliseconds <= 100 && faults.includes('killDaemon'),
    find: 'if (this.parameters.directWrites) core.lazy.pin',
    replace: 'if (false) core.lazy.pin',
  },
  {
    name: 'hot extents: open the next table for old routes',
    seed: 5_000_008,
    given: UNGATED_REBUILDS,
    file: 'packages/daemon/src/read-path/read-path.ts',
    on: ALONE,
    find: 'const { isCold, areMarksKept } = this.#hot.state;',
    replace: 'const [isCold, areMarksKept] = [true, true];',
  },
  {
    name: 'hot extents: overlook a leg that has failed a hot write',
    seed: 5_000_032,
    file: HOT_PATH,
    on: ALONE,
    find: '.filter(hasLostWrites)',
    replace: '.filter(() => false)',
  },
];
