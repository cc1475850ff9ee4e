import type { Mutation } from '../mutate.js';

/** Planted bugs of legs that die. */
export const LEG_BUGS: readonly Mutation[] = [
  {
    name: 'legs: record a stale leg after the acknowledgement',
    seed: 1_000_002,
    file: 'packages/daemon/src/legs/keeper.ts',
    on: 'dead legs',
    find: '    if (!(await mirror.record(plan.record)))',
    replace: '    mirror.failuresNoted();\n    if (!(await mirror.record(plan.record)))',
  },
  {
    name: 'legs: begin with the stale leg first after a boot',
    seed: 1_000_084,
    file: 'packages/daemon/src/logs/image-check.ts',
    on: 'dead legs',
    find: 'order !== null && order.order?.[0] !== 0',
    replace: 'order !== null && order.order === null',
  },
  {
    name: "legs: take a dead leg's return for a new leg's",
    seed: 1_000_001,
    file: 'packages/log/src/image-subject.ts',
    on: 'dead legs',
    find: 'if (legs.length > record.legs.length)',
    replace: 'if (legs.length > record.inTable)',
  },
  {
    name: "legs: take a new leg for a dead leg's return",
    seed: 1_000_020,
    file: 'packages/log/src/image-subject.ts',
    on: 'dead legs',
    find: 'if (strangers.length > unknownThen)',
    replace: 'if (strangers.length > unknownThen + record.legs.length - record.inTable)',
  },
  {
    name: "legs: take a new leg for a dead leg's return (cluster)",
    seed: 3_000_001,
    file: 'packages/daemon/src/cluster-legs/leader.ts',
    on: 'shared dead legs',
    find: "copy === 'all')",
    replace: "copy === 'all' && legs.missing.length === 0)",
  },
  {
    name: 'legs: forget what a missing leg lacks (cluster)',
    seed: 3_000_002,
    file: 'packages/cluster/src/image/mirror-record.ts',
    on: 'shared dead legs',
    find: '      keeper.follow(this.#untouched);\n',
    replace: '',
  },
  {
    name: 'legs: stay out of the group after a restart during a halt',
    seed: 3_000_011,
    file: 'packages/daemon/src/cluster-legs/follower.ts',
    on: 'shared dead legs',
    find: 'steering.joinsSuspended = this.isHalted;',
    replace: '',
  },
  {
    name: 'legs: keep the old device of a disk that was plugged again (cluster)',
    seed: 3_000_271,
    file: 'packages/daemon/src/cluster-legs/follower.ts',
    on: 'shared dead legs',
    find: 'const needsPulled = this.#hasPulled &&',
    replace: 'const needsPulled = false &&',
  },
];
