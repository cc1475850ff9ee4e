import { KERNEL_COPIES } from '../kernel-copies.js';
import {
  change,
  EARLY_TESTS,
  FEWER_FAULTS,
  type Mutation,
  NEVER_TENTATIVE,
  SHORT_END_CHECK,
  UNCHECKED_ENDS,
  UNCHECKED_JOINS,
  WITHOUT_ABSENT_NODES,
  WITHOUT_WAIT,
} from '../mutate.js';

const on = 'dead log and shared dead legs';
const LOCAL = 'dead log and dead legs';

const DEAD_LOG = 'tooling/simulator/src/dead-legs/dead-log.ts';
/** As `given`: the log device works while a node starts. More faults change the course of a run. */
const SPARED_STARTS: readonly Mutation[] = [
  change(
    DEAD_LOG,
    'return this.repair();',
    'return this.repair(); if (!hosts.some(({ mapper }) => mapper.isOpen)) return;',
  ),
  change(
    DEAD_LOG,
    'ledger.copyAll();',
    `ledger.copyAll();
    const { cutFor } = this.#site.logDisk;
    if (hosts.some((one) => one.mapper.exists && !one.mapper.isOpen && !one.distrustsLog && cutFor.has(one.nodeId)))
      this.repair();`,
  ),
];

const EARLY_TRANSFER = change(
  'cluster/src/node/participation.ts',
  'hasHeir && image?.isFoundersRecordDue !== true',
  'hasHeir',
);

/** Planted bugs of a mirror that goes on without its log device. */
export const LOG_BUGS: readonly Mutation[] = [
  {
    name: 'dead log: go on before all nodes have noted it',
    seed: 4_000_004,
    variation: 4,
    given: [NEVER_TENTATIVE, ...KERNEL_COPIES, WITHOUT_WAIT, UNCHECKED_JOINS, ...UNCHECKED_ENDS],
    file: 'packages/legs/src/cluster/outage-agreement.ts',
    on,
    find: 'nodes?.every((nodeId) => votes.has',
    replace: 'nodes?.some((nodeId) => votes.has',
  },
  {
    name: 'dead log: found the log on the outdated image',
    seed: 4_000_550,
    variation: 24,
    file: 'packages/cluster/src/image/mirror-record.ts',
    on,
    find: 'if (isDefault && this.#outage.isOutdated) clean.fill(false);',
    replace: '',
    given: [WITHOUT_ABSENT_NODES, NEVER_TENTATIVE, ...SPARED_STARTS],
  },
  {
    name: 'let a lone node write one leg before the other is fenced',
    seed: 4_660_080,
    given: [
      WITHOUT_ABSENT_NODES,
      EARLY_TESTS,
      NEVER_TENTATIVE,
      FEWER_FAULTS,
      ...SPARED_STARTS,
      ...KERNEL_COPIES,
      WITHOUT_WAIT,
      UNCHECKED_JOINS,
      ...UNCHECKED_ENDS,
    ],
    file: 'packages/cluster/src/node/replica.ts',
    on,
    find: '(holdsOneLeg || holdsMarks)',
    replace: 'holdsOneLeg',
  },
  {
    name: 'dead log: a mirror in use goes on under a log that it cannot read',
    seed: 13_000_312,
    on: LOCAL,
    file: 'packages/daemon/src/local-failover/table-starts.ts',
    find: 'doubt?.reason === UNREADABLE_LOG',
    replace: 'false',
  },
  {
    name: 'dead log: a restart beside it leaves one leg complete at the next power cut',
    seed: 13_000_037,
    on: LOCAL,
    file: 'packages/daemon/src/logs/record-guard.ts',
    find: 'isUnharmed())',
    replace: 'false)',
  },
  {
    name: 'dead log: a new log begins from a dead first leg',
    seed: 13_000_562,
    on: LOCAL,
    file: 'packages/daemon/src/local-failover/log-standby.ts',
    find: 'dead !== null',
    replace: 'false',
  },
  {
    name: 'dead log: a new log begins in sync after a check without letters',
    seed: 13_401_436,
    on: LOCAL,
    file: 'packages/daemon/src/local-failover/equal-legs.ts',
    find: "previous.endCheck === 'unsure' &&",
    replace: 'false &&',
    given: SHORT_END_CHECK,
  },
  {
    name: 'dead log: a founder that cannot read it keeps its mirror',
    seed: 4_100_032,
    on,
    file: 'packages/daemon/src/cluster/replicas/judge-founder.ts',
    find: '    const doubt = subject?.doubt;',
    replace: 'if (judged === null) return subject; const doubt = subject?.doubt;',
  },
  {
    name: 'dead log: a node starts though no node knows the legs',
    seed: 4_100_274,
    on,
    file: 'packages/daemon/src/cluster/legs/leg-coordinator.ts',
    find: 'this.directive?.isUnread === true',
    replace: 'false',
    given: WITHOUT_ABSENT_NODES,
  },
  {
    name: 'dead log: a new log begins while no leg works',
    seed: 13_112_507,
    on: LOCAL,
    file: 'packages/daemon/src/local-failover/log-standby.ts',
    find: 'dead !== null',
    replace: 'dead?.rightFirst != null',
  },
  {
    name: 'dead log: a core log without state waits for the next request',
    seed: 13_440_298,
    on: LOCAL,
    file: 'packages/daemon/src/logs/lost-logs.ts',
    find: 'if (parameters.device !== null) ',
    replace: 'if (parameters.device === null) return false; ',
  },
  {
    name: 'dead log: write a resynced region that the image still calls clean',
    seed: 18_206_047_515,
    on: 'shared dead legs',
    file: 'packages/cluster/src/node/replica-core.ts',
    find: 'return member.disk.marks < Math.max(state.demotedAt, state.givenUpAt);',
    replace: 'return false;',
    given: [EARLY_TRANSFER],
  },
  {
    ...EARLY_TRANSFER,
    name: "dead log: transfer the writer's role before the founder's record",
    seed: 17_806_047_187,
    on: 'shared dead legs',
  },
];
