import { describe, expect, it } from 'vitest';
import { REMEMBERED_MS, RETURNS_MAX } from '../src/failover/flap-backoff.js';
import { keyOf } from '../src/failover/legs.js';
import { situationOfOne } from '../src/failover/one-machine.js';
import { emptyReport, type Report } from '../src/failover/reports.js';
import type { RecordFacts, Situation } from '../src/failover/situation.js';
import {
  directiveOf,
  failureCountsOf,
  HALT_MS_MAX,
  inheritFailures,
  newLegState,
  PAUSE_MS,
  stepCopied,
  stepLegs,
} from '../src/failover/state-machine.js';
import { legsOf, textOf } from './lettered-legs.js';

/** A group whose nodes do only what a test tells them. */
class Group {
  state = newLegState();
  nowMs = 0;
  facts: Partial<Situation> = {};
  record: RecordFacts;
  readonly reports: Report[];

  constructor(legs: string, nodes: number) {
    this.record = { legs: legsOf(legs), state: 'durable', isQuiet: true, hasFailed: false };
    this.reports = Array.from({ length: nodes }, () => emptyReport(keyOf(legsOf(legs))));
  }

  get #situation(): Situation {
    return {
      ...situationOfOne(legsOf('A'), this.node(0), { nowMs: this.nowMs, seconds: 100 }),
      record: this.record,
      nodes: this.reports.map((_, nodeId) => ({ nodeId, isAbsent: false, hasMarks: false })),
      reports: new Map(this.reports.entries()),
      ...this.facts,
    };
  }

  get directive() {
    return directiveOf(this.state, this.#situation);
  }

  node(nodeId: number): Report {
    return this.reports[nodeId] as Report;
  }

  /** Returns the effects as text. */
  step(): string[] {
    const { state, effects } = stepLegs(this.state, this.#situation);
    this.state = state;
    if (effects.some(({ kind }) => kind === 'record')) this.record = { ...this.record, state: 'to-change' };
    return effects.map((effect) => {
      if (effect.kind === 'record') return `record ${textOf(effect.legs)}`;
      if (effect.kind === 'flapping') return `out for ${effect.waitMs ?? 'good'}`;
      return effect.kind === 'dirty' ? `dirty ${effect.regions}` : effect.kind;
    });
  }

  halt(reports = this.reports): void {
    for (const report of reports) report.halted = this.directive?.halt?.id ?? null;
  }

  /** The record reaches the device, and each node follows it. */
  write(): void {
    const legs = this.state.toRecord ?? legsOf('');
    this.record = { ...this.record, legs, state: 'durable' };
    for (const report of this.reports) Object.assign(report, emptyReport(keyOf(legs)));
  }

  /** Plays one change to its end, and returns its effects. */
  change(): string[] {
    const effects = this.step();
    if (this.directive?.halt === null) return effects;
    this.halt();
    effects.push(...this.step(), ...this.step());
    this.write();
    return [...effects, ...this.step()];
  }

  allReach(identity: string): void {
    for (const report of this.reports) report.reaches[identity] = true;
  }
}

describe.each([1, 3])('a group of %i', (nodes) => {
  it('drops a failed leg after all nodes have halted, and goes on when that is on record', () => {
    const group = new Group('AB', nodes);
    group.node(nodes - 1).failed = ['a'];
    expect(group.step()).toEqual([]);
    group.halt(group.reports.slice(1));
    expect(group.step()).toEqual([]);
    group.halt();
    expect(group.step()).toEqual(['record B|a']);
    group.step();
    expect(group.directive).toMatchObject({ legs: legsOf('AB'), halt: { nodes: [] } });
    group.write();
    group.step();
    expect([textOf(group.directive?.legs ?? null), group.directive?.halt]).toEqual(['B|a', null]);
  });

  it.for(['AB|', 'Ab|'])('calls a rebuilt leg tentative until a record is durable: %s', (stored) => {
    const group = new Group('Ab', nodes);
    const stepWith = (state: RecordFacts['state'], legs: string) => {
      group.record = { ...group.record, state, legs: legsOf(legs) };
      group.step();
      return [textOf(group.directive?.legs ?? null), group.directive?.isTentative];
    };
    expect(stepWith('durable', 'Ab')).toEqual(['Ab|', undefined]);
    group.state = stepCopied(group.state, keyOf(legsOf('Ab')), group.record).state;
    expect(stepWith('to-change', 'Ab')).toEqual(['AB|', true]);
    expect(stepWith('writing', 'AB')).toEqual(['AB|', true]);
    expect(stepWith('unread', 'AB')).toEqual(['AB|', true]);
    expect(stepWith('durable', stored)).toEqual([stored, undefined]);
  });

  it('makes no leg stale if the survivor fails during the halt, which begins anew', () => {
    const group = new Group('AB', nodes);
    group.node(0).failed = ['a'];
    group.step();
    for (const report of group.reports) report.reaches = { b: false };
    group.halt();
    expect(group.step()).toEqual([]);
    expect(group.directive).toMatchObject({ halt: null, obstacle: { isLasting: true } });
  });

  it('records a returned leg only after what it lacks is dirty', () => {
    const group = new Group('B|a', nodes);
    group.facts = { areLackingDirty: false };
    group.allReach('a');
    group.step();
    group.halt();
    expect([group.step(), group.step()]).toEqual([['dirty missed'], []]);
    group.facts = {};
    expect(group.step()).toEqual(['record Ba|']);
  });

  it('puts a returned leg behind the first, unless only the order tells the legs apart', () => {
    const [named, nameless] = [new Group('AB|c', nodes), new Group('AB|c', nodes)];
    for (const leg of nameless.record.legs?.used ?? []) Object.assign(leg, { identity: null });
    for (const group of [named, nameless]) group.allReach('c');
    expect(named.change()).toContain('record AcB|');
    expect(nameless.change()).toContain('record ABc|');
  });

  it('delays and then gives up a leg that keeps failing, and says so once', () => {
    const group = new Group('AB', nodes);
    const returns: string[][] = [];
    for (let failure = 0; failure < RETURNS_MAX; failure++) {
      group.node(0).failed = ['b'];
      expect(group.change()).toEqual(['record A|b']);
      group.allReach('b');
      const atOnce = group.change();
      group.nowMs += 3_600_000;
      returns.push([...atOnce, 'an hour', ...group.change()]);
    }
    const back = ['dirty missed', 'record Ab|'];
    expect(returns).toEqual([
      [...back, 'an hour'],
      ['out for 60000', 'an hour', ...back],
      ['out for 240000', 'an hour', ...back],
      ['out for good', 'an hour'],
    ]);
  });
});

it('gives up a flapping leg although the writer changes after each failure, and forgets that in a day', () => {
  const group = new Group('AB', 2);
  const effects: string[] = [];
  for (let failure = 0; failure < RETURNS_MAX; failure++) {
    group.node(0).failed = ['b'];
    group.change();
    group.state = inheritFailures(newLegState(), failureCountsOf(group.state, group.nowMs), group.nowMs);
    group.allReach('b');
    effects.push(...group.change());
    group.nowMs += 3_600_000;
    group.change();
  }
  expect(effects).toEqual(['dirty missed', 'record Ab|', 'out for 60000', 'out for 240000', 'out for good']);
  const repeated = inheritFailures(group.state, { b: RETURNS_MAX }, group.nowMs + REMEMBERED_MS);
  expect(failureCountsOf(repeated, group.nowMs + REMEMBERED_MS)).toEqual({});
});

it('lets a leaving writer that finds no record of legs turn failover off only if the log device has failed', () => {
  const group = new Group('AB', 2);
  group.record = { ...group.record, legs: null };
  group.step();
  expect(group.directive?.off).toMatch(/identity/);
  group.facts = { isLeaving: true };
  expect(group.directive).toBeNull();
  group.record = { ...group.record, hasFailed: true };
  expect(group.directive?.legs).toBeNull();
});

it('cancels a halt that a node does not follow, and pauses before the next', () => {
  const group = new Group('AB', 2);
  group.node(0).failed = ['a'];
  const haltAfter = (ms: number): string | undefined => {
    group.nowMs += ms;
    group.step();
    group.halt([group.node(0)]);
    return group.directive?.halt?.id;
  };
  expect([0, HALT_MS_MAX - 1, 1, PAUSE_MS - 1, 1].map(haltAfter)).toEqual([
    '0.1',
    '0.1',
    undefined,
    undefined,
    '0.2',
  ]);
});

it.each([
  ['has died meanwhile', false, []],
  ['is out of reach for one node', true, ['record B|a']],
])('tests the survivor again if the nodes disagree, and it %s', (_, isReachedAgain, effects) => {
  const group = new Group('AB', 2);
  group.node(0).failed = ['a'];
  group.step();
  group.node(0).reaches = { b: true };
  group.node(1).reaches = { b: false };
  group.halt();
  expect([group.step(), group.step()]).toEqual([[], []]);
  group.node(0).reaches = { b: isReachedAgain };
  group.halt();
  expect(group.step()).toEqual(effects);
});

it('dirties all regions before it drops a leg that has lost its cache during a halt', () => {
  const group = new Group('AB', 2);
  Object.assign(group.node(1), { failed: ['b'], mismatches: ['b'] });
  expect(group.change()).toEqual(['dirty all', 'record A|b']);
});

it('replaces a dead leg although the other has failed too', () => {
  const group = new Group('AB', 2);
  group.allReach('c');
  for (const report of group.reports) report.reaches['b'] = false;
  const add = legsOf('c').used[0] ?? null;
  Object.assign(group.node(0), { failed: ['a'], wish: { add, remove: 'b', force: false } });
  expect(group.change()).toEqual(['dirty all', 'record Ac|']);
});

it('replaces a dead leg although the nodes report different failures', () => {
  const group = new Group('ABC', 2);
  group.allReach('d');
  for (const report of group.reports) report.reaches['c'] = false;
  const add = legsOf('d').used[0] ?? null;
  Object.assign(group.node(0), { failed: ['a', 'b'], wish: { add, remove: 'c', force: false } });
  group.node(1).failed = ['b', 'c'];
  group.facts = { ownReport: group.node(1) };
  expect(group.change()).toEqual(['dirty all', 'record AdB|']);
});

it('has a leg tested that was to be dropped, before it becomes the survivor', () => {
  const group = new Group('AB', 2);
  group.node(1).failed = ['b'];
  group.node(1).reaches = { a: true };
  group.node(0).failed = ['a', 'b'];
  group.node(0).reaches = { a: false };
  group.step();
  group.halt([group.node(0)]);
  group.reports.pop();
  expect(group.step()).toEqual([]);
  group.node(0).reaches['b'] = false;
  group.halt();
  expect(group.step()).toEqual([]);
  expect(group.directive).toMatchObject({ halt: null, obstacle: { isLasting: true } });
});

it('drops no leg while a lost node is unfenced', () => {
  const group = new Group('AB', 2);
  group.node(0).failed = ['a'];
  group.facts = { unfenced: [7] };
  expect([group.change(), group.directive?.obstacle?.why]).toEqual([[], 'node 7 is not fenced']);
});

it('leaves the state that it was given unchanged', () => {
  const group = new Group('AB', 1);
  const before = group.state;
  group.node(0).failed = ['a'];
  group.change();
  expect([before, group.state.flaps.size]).toEqual([newLegState(), 1]);
});

describe('a request for a longer mirror', () => {
  const ROOM = { sectors: 64, problem: null };

  function asking(): Group {
    const group = new Group('AB', 2);
    group.facts = { isInSync: true };
    group.node(1).growsTo = 64;
    for (const report of group.reports) report.room = ROOM;
    return group;
  }

  it('is granted when every node has halted, and records nothing', () => {
    const group = asking();
    group.step();
    group.halt([group.node(0)]);
    group.step();
    expect(group.directive?.halt?.growth).toEqual({ sectors: 64, isGranted: false });
    group.halt();
    expect(group.step()).toEqual([]);
    expect(group.directive?.halt).toMatchObject({ nodes: [0, 1], growth: { sectors: 64, isGranted: true } });
  });

  it.each<[string, Partial<Report>, Partial<Situation>]>([
    ['a node has not answered', { room: null }, {}],
    ['a node has answered for another length', { room: { ...ROOM, sectors: 32 } }, {}],
    ['a node has no room', { room: { ...ROOM, problem: 'too small' } }, {}],
    ['a daemon is older', { room: undefined }, {}],
    ['regions are out of sync', {}, { isInSync: false }],
    ['a node is not fenced', {}, { unfenced: [2] }],
  ])('halts no node while %s', (_, report, facts) => {
    const group = asking();
    Object.assign(group.node(0), report);
    Object.assign(group.facts, facts);
    group.step();
    expect(group.directive?.halt).toBeNull();
  });

  it('gives way to a leg that fails during the halt', () => {
    const group = asking();
    group.step();
    group.halt();
    group.node(0).failed = ['b'];
    expect(group.step()).toEqual([]);
    expect(group.directive?.halt?.growth).toBeUndefined();
    group.halt();
    expect(group.step()).toEqual(['record A|b']);
  });
});
