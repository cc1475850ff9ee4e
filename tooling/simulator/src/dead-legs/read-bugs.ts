import {
  EARLY_COUNT,
  FAILING_STAND_IN,
  type Mutation,
  TRUSTED_EVENT,
  UNCHECKED_CORE_END,
  UNCHECKED_ENDS,
  UNFINISHED_CORE_DROP,
  UNREAD_LETTERS,
  WITHOUT_WAIT,
} from '../mutate.js';
import { SHOWN_DURING_SWAP } from '../undone-mends.js';
import type { LegParameters } from './parameters.js';

const READ_PATH = 'packages/daemon/src/read-path/read-path.ts';

const isDirect = ({ directNodeIds }: LegParameters): boolean => directNodeIds.length > 0;
const isWritten = (world: LegParameters): boolean =>
  isDirect(world) && world.shares.reads < 1 && world.load >= 0.1;

/** Planted bugs of direct reads. */
export const READ_BUGS: readonly Mutation[] = [
  {
    name: 'read path: lose a leg after the acknowledgement',
    seed: 1_000_042,
    file: READ_PATH,
    on: 'dead legs',
    needs: isWritten,
    find: 'if (isChange && this.#mayBeDirect) {',
    replace: 'if (false) {',
  },
  {
    name: 'read path: lose a leg after the acknowledgement (cluster)',
    seed: 3_000_100,
    variation: 2,
    file: READ_PATH,
    on: 'shared dead legs',
    needs: (world) => isWritten(world) && world.commandMsMax >= 200,
    find: "return this.#path === 'direct' || this.#path === 'unknown';",
    replace: 'return false;',
    given: [EARLY_COUNT, ...UNCHECKED_ENDS],
  },
  {
    name: 'read path: gain a leg before the copy has ended',
    seed: 1_000_008,
    file: 'packages/daemon/src/read-path/verdict.ts',
    on: 'dead legs',
    needs: isDirect,
    find: '.filter(isComplete)',
    replace: '',
  },
  {
    name: 'read path: gain a leg before the copy has ended (cluster)',
    seed: 3_000_009,
    file: 'packages/daemon/src/cluster/legs/shared-reads.ts',
    on: 'shared dead legs',
    needs: isDirect,
    find: '    if (coordinator.mayHaveFailedLeg) return',
    replace: `    const devices = recorded.devices.map((leg) => ({ ...leg, staleSince: null }));
    if (!coordinator.mayHaveFailedLeg) return verdictOf({ ...recorded, devices }, null);
    return`,
  },
  {
    name: 'read path: exchange an indirect path in one step',
    seed: 1_000_990,
    file: 'packages/daemon/src/read-path/plan.ts',
    on: 'dead legs',
    needs: (world) => isWritten(world) && world.commandMsMax >= 200 && world.faultRate >= 0.005,
    find: "return path === 'indirect' ? 'suspend' : 'reload';",
    replace: "return 'reload';",
  },
  {
    name: "read path: overlook a dead daemon's command",
    seed: 1_002_373,
    variation: 159,
    given: [SHOWN_DURING_SWAP, ...FAILING_STAND_IN, WITHOUT_WAIT, ...UNCHECKED_ENDS],
    file: READ_PATH,
    on: 'dead legs',
    needs: (world) => isWritten(world) && world.meetsResyncs && world.commandMsMax >= 200,
    find: 'this.#shell.isAlone()',
    replace: 'true',
  },
  {
    name: 'read path: keep a table in which a leg has failed',
    seed: 1_001_036,
    file: READ_PATH,
    on: 'dead legs',
    needs: (world) => isWritten(world) && world.badSectorRate > 0 && world.faultRate < 0.005,
    find: 'this.#hasFailedRead = failed.length > 0;',
    replace: '',
    given: UNCHECKED_ENDS,
  },
  {
    name: 'read path: insist on a table that the kernel refuses',
    seed: 1_001_297,
    variation: 16,
    given: [UNREAD_LETTERS, TRUSTED_EVENT, ...UNCHECKED_ENDS],
    file: READ_PATH,
    on: 'dead legs',
    needs: (world) => world.shares.reads === 1 && world.faults.includes('unplug') && world.meetsResyncs,
    find: 'performance.now() + REFUSED_MS',
    replace: '0',
  },
  {
    name: 'read path: let the kernel forget a failed fsync after a restart',
    seed: 1_004_767,
    given: [UNFINISHED_CORE_DROP, UNCHECKED_CORE_END],
    file: 'packages/daemon/src/local-failover/served-legs.ts',
    on: 'dead legs',
    needs: (world) => isWritten(world) && world.haveCaches && world.shares.fsyncs > 0.5 && world.meetsResyncs,
    find: 'isInherited: isFoundAgain &&',
    replace: 'isInherited: false &&',
  },
  {
    name: 'read path: answer requests while a sector is rewritten',
    seed: 1_001_524,
    variation: 27,
    file: 'packages/daemon/src/requests/request-holds.ts',
    on: 'dead legs',
    needs: (world) => isWritten(world) && world.badSectorRate > 0 && world.legWriteMsMax > 0,
    find: 'this.#holds.set(uuid, hold);',
    replace: '',
    given: UNCHECKED_ENDS,
  },
  {
    name: 'repair: a local mirror without direct reads keeps its bad sectors',
    seed: 15_109_000_003,
    variation: 2,
    file: 'packages/daemon/src/local-failover/leg-changer.ts',
    on: 'all faults and dead legs',
    find: 'for (const leg of unread) onFailedRead(mirror.uuid, leg);',
    replace: '',
  },
];
