import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  NO_VOTE,
  OutageAgreement,
  type OutageStep,
  type OutageVote,
  outdatedRefusal,
} from '@dmlog/legs/internal';
import type { SavedLegs } from '@dmlog/log/internal';
import pino from 'pino';
import { describe, expect, it } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import type { OutageView } from '../../legs/src/cluster/outage-agreement.js';
import { parseNodeList } from '../src/cluster/log-device-failover/corosync-nodes.js';
import { OutdatedLogs } from '../src/cluster/log-device-failover/outdated-logs.js';

describe('the agreement on an outage', () => {
  const OFFER = { offers: 'a,b' };
  const PROMISE = { ...OFFER, promises: true };
  const FAILS = { ...PROMISE, image: 'agreeing' } as const;

  /** One node of three. Each step names the words of the nodes that are there, the writer's first. */
  function node(): (
    file: OutageView['file'],
    words: Partial<OutageVote>[],
    more?: Partial<OutageView>,
  ) => OutageStep {
    let names = 0;
    const agreement = new OutageAgreement(() => `request ${++names}`);
    return (file, said, more) => {
      const words = new Map(said.map((word, i) => [i + 1, { ...NO_VOTE, ...word }]));
      return agreement.step({ nodes: [1, 2, 3], writer: 1, key: 'a,b', file, votes: words, ...more });
    };
  }

  it('has no file written while a node of the cluster is away, and names that node', () => {
    const step = node();
    const fails = { ...FAILS, promises: false };
    expect(step('none', [fails, OFFER])).toMatchObject({
      task: null,
      obstacle: expect.stringMatching(/^node 3 would use/),
    });
    expect(step('none', [fails, OFFER, OFFER])).toMatchObject({ task: 'write', vote: { promises: false } });
  });

  it('is sealed by the promises of all nodes, and holds when one leaves', () => {
    const step = node();
    expect(step('written', [FAILS, PROMISE, OFFER]).obstacle).toMatch('node 3 has not saved');
    expect(step('written', [FAILS, PROMISE, PROMISE], { nodes: null }).obstacle).toMatch('which nodes');
    expect(step('written', [FAILS, PROMISE, PROMISE]).obstacle).toBeNull();
    expect(step('written', [FAILS, PROMISE]).obstacle).toBeNull();
    expect(step('written', [FAILS, PROMISE, { offers: 'b' }]).obstacle).toMatch('other legs');
  });

  it('grants nothing while it is sealed, and needs all promises anew after a grant', () => {
    const step = node();
    step('written', [FAILS, PROMISE, PROMISE]);
    expect(step('written', [{}, PROMISE, { asks: 'x' }]).vote.grants).toEqual([]);
    expect(step('written', [{ image: 'current' }, PROMISE, { asks: 'x' }]).vote.grants).toEqual(['x']);
    expect(step('written', [FAILS, PROMISE]).obstacle).not.toBeNull();
  });

  it('has a file removed when all nodes of one log device have granted this very request', () => {
    const step = node();
    const grant = { grants: ['request 1'], device: 'log' };
    const current = { ...grant, image: 'current' } as const;
    expect(step('found', [current, grant]).task).toBeNull();
    expect(step('found', [current, grant, { ...grant, device: 'other' }]).task).toBeNull();
    expect(step('found', [current, grant, grant]).task).toBe('remove');
    step('found', [FAILS]);
    expect(step('found', [current, grant, grant]).task).toBeNull();
  });
});

function noteOf(legs: string, device = 'old'): SavedLegs {
  const rest = { deviceNumber: null, sequence: null, offsetSectors: 0, staleSince: null, isNew: false };
  const devices = [...legs].map((name) => ({ ...rest, identity: name, name }));
  return { uuid: 'm', devices, inTable: legs.length, boot: null, failedLog: { device, since: 1 } };
}

it.each([
  ['the first leg', noteOf('ab'), 'ab', 'begins'],
  ['another leg first', noteOf('ab'), 'ba', 1],
  ['only another leg', noteOf('ab'), 'b', null],
  ['the first leg of a newer record', noteOf('ba'), 'ba', 'begins'],
  ['a new log device', null, 'ab', 'begins'],
  ['a new log device and another leg first', null, 'ba', null],
  ['an unreadable log device', 'unreadable', 'ab', null],
] as const)('judges a start after an outage with %s', (_, record, legs, outcome) => {
  const refusal = outdatedRefusal({ record, saved: noteOf('ab'), isLeft: false, legs: [...legs] });
  expect(refusal === null ? 'begins' : refusal.rightFirst).toBe(outcome);
});

describe('the next daemon', () => {
  async function afterOutage(): Promise<{ next: () => OutdatedLogs; directory: string }> {
    const stateDir = scratchDirectory();
    const next = (): OutdatedLogs => new OutdatedLogs(stateDir, pino({ level: 'silent' }));
    await next().replace(null, noteOf('ab'), 'old');
    return { next, directory: join(stateDir, 'cluster') };
  }

  it('finds a file by a leg, and counts a damaged one', async () => {
    const { next, directory } = await afterOutage();
    expect(next().find({ uuid: 'another', devices: noteOf('b').devices })).toEqual(noteOf('ab'));
    for (const name of readdirSync(directory)) writeFileSync(join(directory, name), '{');
    const files = next();
    files.open('m');
    expect(files.find({ uuid: 'm', devices: [] })).toMatchObject({ devices: [] });
  });

  it.each([
    ['old', false],
    ['new', true],
  ])('knows after an end on the %s device whether the old one was left', async (device, isLeft) => {
    const { next } = await afterOutage();
    await next().replace(noteOf('ab'), null, device);
    expect([next().find(noteOf('ab')), next().isLeft('old')]).toEqual([null, isLeft]);
  });
});

it('knows the nodes of a cluster only if each has an id', () => {
  const text =
    'nodelist.node.0.name (str) = a\nnodelist.node.0.nodeid (u32) = 7\nnodelist.node.1.name (str) = b\n';
  expect(parseNodeList(`${text}nodelist.node.1.nodeid (u32) = 2\n`)).toEqual([7, 2]);
  for (const bad of [text, '']) expect(() => parseNodeList(bad)).toThrow('nodeid');
});
