import { describe, expect, it } from 'vitest';
import { legsForResync, planCopies } from '../src/cluster/copy-plan.js';
import { type AheadFacts, isFirstAhead, losesFirst, mayWriteAll } from '../src/cluster/first-leg-writes.js';
import { failedToReport, withoutNeeded } from '../src/failover/failures.js';
import { copyOf, needsLogBack, planChange, planDrop, supportOf } from '../src/failover/leg-changes.js';
import { type Leg, type MirrorLegs, withFirstAhead } from '../src/failover/legs.js';
import { recordedOf, sharedOf } from '../src/failover/record.js';
import type { Directive, Report } from '../src/failover/reports.js';
import { legOf, legsOf, reportOf, textOf } from './lettered-legs.js';

describe('failed legs', () => {
  it.each([
    ['AB', 'b', 'a', true],
    ['AB', '', 'a', false],
    ['Ab', '', 'a', true],
    ['AB', 'ab', 'a', false],
    ['aB', 'b', 'a', false],
    ['ABC', 'b', 'a', false],
  ])('of %s with "%s" pulled, "%s" has to take the log again: %s', (text, pulled, withoutLog, expected) => {
    const legs = legsOf(text);
    const report = { ...reportOf(legs, pulled), pulled: [...pulled] };
    expect(needsLogBack(legs, [report], [...withoutLog])).toBe(expected);
  });

  it.each([
    ['AB', ['', ''], null],
    ['AB', ['a', ''], 'B|a'],
    ['AbC', ['a'], 'Cb|a'],
    ['AB', ['b', 'a'], 'A|b'],
    ['AB', ['ab', 'b'], 'A|b'],
    ['Ab', ['a'], 'leg a has failed, and no other leg has all data'],
    ['A|b', ['b'], null],
  ])('%s, where nodes report %j: %s', (text, failed, next) => {
    const legs = legsOf(text);
    expect(
      textOf(
        planDrop(
          legs,
          failed.map((some) => reportOf(legs, some)),
          7,
        ),
      ),
    ).toBe(next);
  });

  it.each([
    ['AB', [''], 'A|b'],
    ['AB', ['a', 'b'], 'A|b'],
    ['ABC', ['a'], 'C|ab'],
    ['AB', ['a'], 'leg a has failed, and no other leg has all data and a current copy of the log'],
  ])('%s, where b has lost its copy of the log and nodes report %j: %s', (text, failed, next) => {
    const legs = legsOf(text);
    const reports = failed.map((some) => reportOf(legs, some));
    expect(textOf(planDrop(legs, reports, 7, ['b']))).toBe(next);
  });

  it.each([
    ['AB', [{ b: false }, { b: false }], 'leg a has failed, and no node reaches b'],
    ['AB', [{ b: false }, {}], 'leg a has failed, and no node reaches b'],
    ['AB', [{ b: false }, { b: true }], 'B|a'],
    ['ABC', [{ b: false, c: true }], 'C|ab'],
  ])('%s, where a has failed and the nodes reach %j: %s', (text, reaches, next) => {
    const legs = legsOf(text);
    const reports = reaches.map((some, i) => reportOf(legs, i === 0 ? 'a' : '', some as Report['reaches']));
    expect(textOf(planDrop(legs, reports, 7))).toBe(next);
  });

  it.each([
    ['AB', 'ab', 'a', 'a'],
    ['AB', 'ab', '', 'ab'],
    ['AB', 'ab', 'ab', 'ab'],
    ['Ab', 'ab', 'a', 'ab'],
    ['ABC', 'ab', 'a', 'ab'],
  ])('%s, of which %s failed and "%s" were pulled: %s are reported', (text, failed, pulled, reported) => {
    expect(failedToReport(legsOf(text), [...failed], [...pulled]).join('')).toBe(reported);
  });

  it.each([
    ['AB', 'a', 'b', ''],
    ['AB', '', 'b', 'a'],
    ['AB', 'a', 'ab', 'a'],
    ['ABC', 'a', 'b', 'a'],
    ['ABc', 'a', 'b', ''],
  ])(
    '%s, of which a failed, "%s" only reads, and %s is away: "%s" stays failed',
    (text, unread, away, failed) => {
      expect(withoutNeeded(legsOf(text), ['a'], [...unread], [...away].map(legOf)).join('')).toBe(failed);
    },
  );

  it('keep a first leg that may be ahead of the others', () => {
    const legs = withFirstAhead(legsOf('AB'), 7);
    expect(planDrop(legs, [reportOf(legs, 'a')], 7)).toMatch('no other leg has all data');
  });

  it('include a leg that most nodes cannot reach, and none that half of them use', () => {
    const legs = legsOf('AB');
    const [aside, running] = [reportOf(legs, '', { b: false }), reportOf(legs, '')];
    expect(planDrop(legs, [aside, running], 7)).toBeNull();
    expect(textOf(planDrop(legs, [aside, aside, running], 7))).toBe('A|b');
  });
});

it('a missing leg is supported by nodes that have reached it, and the others, since it was dropped', () => {
  const legs = legsOf('A|b');
  const good = reportOf(legs, '', { b: true });
  const [outdated, aside] = [{ ...good, key: 'a,b' }, reportOf(legs, '', { a: false, b: true })];
  const groups = [
    [good, good],
    [good, outdated],
    [good, aside, outdated],
  ];
  expect(groups.map((reports) => supportOf(legs, legOf('b'), reports))).toEqual(['all', 'half', 'few']);
});

describe('a wish', () => {
  const wishOf = (add: string, remove: string) => ({
    add: add === '' ? null : legOf(add),
    remove: remove || null,
    force: false,
  });

  it.each([
    ['A|b', 'c', 'b', 'Ac|', 'all'],
    ['A|b', 'b', '', 'Ab|', 'missed'],
    ['A|b', 'c', '', 'Ac|b', 'all'],
    ['ABC', '', 'a', 'BC|', null],
  ])('for %s to add "%s" and remove "%s" gives %s, and copies %s', (text, add, remove, next, copy) => {
    const plan = planChange(legsOf(text), wishOf(add, remove)) as MirrorLegs;
    expect([textOf(plan), copyOf(legsOf(text), plan)]).toEqual([next, copy]);
    expect(planChange(plan, wishOf(add, remove))).toBeNull();
  });

  it('gives up the only complete leg by force alone, and never the last leg', () => {
    expect(planChange(legsOf('Ab'), wishOf('c', 'a'))).toMatch('--lose-writes');
    expect(textOf(planChange(legsOf('Ab'), { ...wishOf('c', 'a'), force: true }))).toBe('Bc|');
    expect(planChange(legsOf('A|b'), { ...wishOf('c', 'a'), force: true })).toMatch('only leg');
    expect(planChange(legsOf('AB'), wishOf('', 'a'))).toMatch('2 to 9 legs');
  });
});

it('nodes share no record in which two legs look alike', () => {
  expect(textOf(sharedOf(recordedOf(legsOf('A|b'))))).toBe('A|b');
  expect(sharedOf(recordedOf(legsOf('AA')))).toBeNull();
});

it.each([
  ['ABC|d', 'c', 'CAB|d'],
  ['Ab', 'a', null],
  ['Ab', 'b', 'that leg lacks data: wait until the mirror is in sync'],
  ['A|b', 'b', 'the mirror does not use that leg'],
])('a repair of %s from %s: %s', (text, first, next) => {
  expect(textOf(planChange(legsOf(text), { add: null, remove: null, force: false, first }))).toBe(next);
});

describe('the first leg', () => {
  const directiveOf = (text: string): Directive => ({
    ring: 1,
    legs: legsOf(text),
    off: null,
    halt: null,
    obstacle: null,
    missed: 0,
  });
  const older = reportOf(legsOf('AB'), '');
  const well: AheadFacts = {
    givenUp: 1,
    work: 0,
    directive: directiveOf('AB|c'),
    reports: [{ ...older, isAhead: false }],
    isUnsure: false,
  };

  it.each<[string, Partial<AheadFacts>, boolean, boolean]>([
    ['all legs in use are complete', {}, true, false],
    ['there is no directive', { directive: null }, false, false],
    ['a leg is being copied', { directive: directiveOf('ABc') }, false, true],
    ['the daemon copies from two legs', { directive: directiveOf('ABc'), copiesByDaemon: true }, true, false],
    ['the daemon copies from one leg', { directive: directiveOf('Ab'), copiesByDaemon: true }, false, true],
    ['the legs are left to the operator', { directive: { ...directiveOf('AB'), off: 'why' } }, false, true],
    ['a daemon is older', { reports: [older] }, false, true],
    ['the record may be outdated', { isUnsure: true }, false, true],
    ['another node says so', { givenUp: 0, work: 1, reports: [{ ...older, isAhead: true }] }, false, true],
  ])('is ahead only where kernels may write it alone: %s', (_, change, writesAll, isAhead) => {
    const facts = { ...well, ...change };
    expect([mayWriteAll(facts), isFirstAhead(false, facts)]).toEqual([writesAll, isAhead]);
  });

  it('stays ahead until all is in sync', () => {
    expect([1, 0].map((work) => isFirstAhead(true, { ...well, givenUp: 0, work }))).toEqual([true, false]);
  });

  it.each([
    ['AB', 'a', true],
    ['AB', 'b', false],
    ['Ab', 'a', false],
    ['AB', 'ab', false],
  ])('of %s is no source when %s has failed: %s', (text, failed, isLost) => {
    expect(losesFirst(directiveOf(text), [reportOf(legsOf(text), failed)])).toBe(isLost);
  });

  const planOf = (text: string, failed = '', isAhead = false) =>
    planCopies(legsOf(text), {
      ...well,
      directive: directiveOf(text),
      reports: [{ ...reportOf(legsOf(text), failed), isAhead }],
    });
  const names = (legs: readonly Leg[] = []) => legs.map(({ name }) => name).join('');

  it.each([
    ['ABc', '', false, 'ab', true],
    ['ABc', 'a', false, 'b', true],
    ['ABc', 'ab', false, 'a', true],
    ['ABc', '', true, 'a', false],
    ['ABc', 'a', true, '', false],
    ['AB', '', false, 'ab', false],
    ['Ab', 'a', false, 'a', false],
  ])(
    'of %s, with "%s" failed and ahead %s, leaves the sources "%s"',
    (text, failed, isAhead, ...expected) => {
      const plan = planOf(text, failed, isAhead);
      expect([names(plan.sources), plan.copiesBeforeReads]).toEqual(expected);
    },
  );

  it.each([
    ['a', 'b to bc'],
    ['c', ' to '],
    ['ab', ' to '],
  ])('may miss a copy, and a stale leg may not: "%s" has failed a write', (failed, expected) => {
    const chosen = legsForResync(planOf('ABc'), [...failed]);
    expect(`${names(chosen?.sources)} to ${names(chosen?.legs)}`).toBe(expected);
  });
});

it('a disk that has the identity of a missing leg, and not its data, is added only by a whole copy', () => {
  const legs = legsOf('A|b');
  const fit = reportOf(legs, '', { b: true });
  const reports = [fit, { ...fit, mismatches: ['b'] }];
  expect([supportOf(legs, legOf('b'), [fit, fit]), supportOf(legs, legOf('b'), reports)]).toEqual([
    'all',
    'few',
  ]);
  expect([copyOf(legs, legsOf('Ab'), [fit]), copyOf(legs, legsOf('Ab'), reports)]).toEqual(['missed', 'all']);
});
