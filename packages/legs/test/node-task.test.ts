import { describe, expect, it } from 'vitest';
import { type NodeView, nextNodeTask } from '../src/cluster/node-task.js';
import { keyOf } from '../src/failover/legs.js';
import { type Directive, emptyReport, type Report } from '../src/failover/reports.js';
import { legsOf } from './lettered-legs.js';

const LEGS = legsOf('AB');
const KEY = keyOf(LEGS);
const HALT = { halt: { id: 'h', nodes: [1, 2] } };
const LASTING = { obstacle: { why: '', isLasting: true } };

interface Case {
  readonly node?: Partial<NodeView>;
  readonly directive?: Partial<Directive>;
  readonly own?: Partial<Report>;
  readonly peer?: Partial<Report>;
}

/** The next task of node 1, whose live table has the directive's legs unless the case says otherwise. */
function taskOf({ node, directive, own, peer }: Case): string | null {
  const [report, other] = [own, peer].map((fields) => ({ ...emptyReport(KEY), ...fields })) as [
    Report,
    Report,
  ];
  const view: NodeView = {
    ...{ nodeId: 1, mirror: 'live', isReturning: false, isLabelled: false, followed: KEY, admitted: KEY },
    ...{
      isHalted: false,
      isRefused: false,
      isSeen: true,
      isSuspect: false,
      hasPulled: false,
      mayRetry: true,
    },
    ...{ hasSilentWriter: false, report, peerReports: [other], ...node },
  };
  const steady = { ring: 1, legs: LEGS, off: null, halt: null, obstacle: null, missed: 0 };
  const task = nextNodeTask(view, { ...steady, ...directive }, LEGS, [report, other]);
  return task?.kind === 'admit'
    ? ['admit', ...task.toDrop.map(({ id }) => `less ${id}`)].join(' ')
    : (task?.kind ?? null);
}

describe('a node with a live table', () => {
  const lost = { isReturning: true, followed: null, admitted: null, mirror: 'resuming' } as const;

  it.each<[string, Case, string | null]>([
    ['has the legs of the directive', {}, null],
    ['has not seen its table', { node: { isSeen: false } }, 'check'],
    ['has lost its state, even in a halt', { node: lost, directive: HALT }, 'check'],
    [
      'has lost the state of bare legs that are left to the operator',
      { node: lost, directive: { off: 'x' } },
      null,
    ],
    [
      'has lost the state of such labelled legs',
      { node: { ...lost, isLabelled: true }, directive: { off: 'x' } },
      'check',
    ],
    ['suspects a leg', { node: { isSuspect: true } }, 'diagnose'],
    ['has reported a leg, and awaits the halt', { node: { isSuspect: true }, own: { failed: ['a'] } }, null],
    ['hears of a joining node', { peer: { joins: 'j' } }, 'diagnose-for-joins'],
    ['has checked its legs for that node', { peer: { joins: 'j' }, own: { checkedFor: ['j'] } }, null],
    ['has missed a change of legs', { node: { followed: 'a,c' } }, 'load'],
    [
      'needs a pulled leg',
      { node: { hasPulled: true }, own: { failed: ['a', 'b'] }, directive: LASTING },
      'replug',
    ],
    [
      'can spare a pulled leg',
      { node: { hasPulled: true }, own: { failed: ['a'] }, directive: LASTING },
      null,
    ],
    ['is being removed', { node: { isRefused: true }, directive: HALT }, null],
  ])('%s', (_, given, task) => expect(taskOf(given)).toBe(task));
});

describe('a node in a halt', () => {
  const halted = { isHalted: true, mirror: 'other' } as const;
  const suspended = { suspended: 'h' };

  it.each<[string, Case, string | null]>([
    ['suspends first', { directive: HALT }, 'suspend'],
    ['tests no leg before the others have suspended', { directive: HALT, own: suspended }, null],
    [
      'nor beside a node without a report',
      { directive: HALT, own: suspended, node: { peerReports: [undefined] } },
      null,
    ],
    ['then tests the survivors', { directive: HALT, own: suspended, peer: suspended }, 'test-survivors'],
    ['then waits for the record', { directive: HALT, node: halted, own: { halted: 'h' } }, null],
    ['then loads its table, even with the same legs', { node: halted }, 'load'],
    ['pauses after a leg was out of reach', { node: { ...halted, mayRetry: false } }, null],
  ])('%s', (_, given, task) => expect(taskOf(given)).toBe(task));
});

describe('a starting node', () => {
  const starting = { mirror: 'resuming', followed: null, admitted: null } as const;
  const [joins, failed] = [{ joins: 'j' }, { failed: ['a'] }];

  it.each<[string, Case, string | null]>([
    ['is admitted once its peer has checked the legs', { own: joins, peer: { checkedFor: ['j'] } }, 'admit'],
    ['waits for that check', { own: joins }, null],
    [
      'waits for a writing node without a daemon',
      { own: joins, peer: { checkedFor: ['j'] }, node: { hasSilentWriter: true } },
      null,
    ],
    ['waits for the drop of a failed leg', { peer: failed }, null],
    ['is told of a failed leg that cannot be dropped', { peer: failed, directive: LASTING }, 'admit less a'],
    ['waits while a drop is put off', { directive: { obstacle: { why: '', isLasting: false } } }, null],
    [
      'takes part in a change of legs beside a leg that cannot be dropped',
      { peer: failed, directive: { ...HALT, ...LASTING } },
      'report-suspended',
    ],
    ['counts as suspended in a halt', { peer: failed, directive: HALT }, 'report-suspended'],
    [
      'tests the survivors too',
      { peer: { ...failed, suspended: 'h' }, own: { suspended: 'h' }, directive: HALT },
      'test-survivors',
    ],
    ['stays out of a halt that does not await it', { directive: { halt: { id: 'h', nodes: [2] } } }, null],
    ['is admitted only once', { node: { admitted: KEY } }, null],
  ])('%s', (_, given, task) => expect(taskOf({ ...given, node: { ...starting, ...given.node } })).toBe(task));
});
