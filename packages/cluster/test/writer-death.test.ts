import { isCleanIn, type RecordedLegs } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { expect, it } from 'vitest';
import { ClusteredLog } from '../src/node/clustered-log.js';
import { LoneDaemon, REGIONS } from './lone-daemon.js';

interface Node {
  readonly daemon: LoneDaemon;
  readonly log: ClusteredLog;
}

const legOf = (digit: string, staleSince: number | null) => ({
  identity: digit.repeat(32),
  name: '',
  deviceNumber: null,
  sequence: null,
  offsetSectors: 0,
  staleSince,
  isNew: false,
});
const ONE_MISSING: RecordedLegs = {
  devices: [legOf('a', null), legOf('b', null), legOf('c', 1)],
  inTable: 2,
  boot: null,
};

/** Five nodes with a clean log. Node 1 is the writer. */
function fiveNodes(kind: 'disk' | 'core' = 'disk'): [Node, Node, Node, Node, Node] {
  const nodes = [1, 2, 3, 4, 5];
  const first = new LoneDaemon(kind, { nodes });
  first.image?.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  return nodes.map((nodeId) =>
    resumed(nodeId === 1 ? first : new LoneDaemon(kind, { beside: first, nodeId, sharesImage: true })),
  ) as [Node, Node, Node, Node, Node];
}

function resumed(daemon: LoneDaemon): Node {
  const log = new ClusteredLog(daemon.replica, false);
  expect(daemon.ask(log, 'RESUME')).toBe(0);
  return { daemon, log };
}

function recordLegs({ daemon, log }: Node, legs: RecordedLegs): void {
  daemon.replica.image?.record.change(legs);
  daemon.tick(log, 1);
}

function write({ daemon, log }: Node, region: number): void {
  daemon.ask(log, 'MARK_REGION', region);
  expect(daemon.ask(log, 'FLUSH')).toBe(0);
}

function clear({ daemon, log }: Node, region: number): void {
  daemon.ask(log, 'CLEAR_REGION', region);
  daemon.tick(log, 1);
  expect(daemon.replica.state?.clean.get(region)).toBe(true);
}

function writeAndClear(node: Node, regions: readonly number[]): void {
  for (const region of regions) {
    write(node, region);
    clear(node, region);
  }
}

const dirtyOf = ({ daemon }: Node): number[] =>
  Array.from({ length: REGIONS }, (_, region) => region).filter(
    (region) => daemon.replica.state?.clean.get(region) !== true,
  );

it.each(['crash', 'kill'] as const)(
  "after the writer's %s, regions that a missing leg lacks are not resynced among the other legs",
  (death) => {
    const [one, two, three] = fiveNodes();
    recordLegs(one, ONE_MISSING);
    writeAndClear(three, [2, 3, 4]);
    write(one, 6);
    one.daemon[death]();
    expect([two.daemon.replica.member?.writer, dirtyOf(two)]).toEqual([2, [6]]);
    two.daemon[death]();
    expect([three.daemon.replica.member?.writer, dirtyOf(three)]).toEqual([3, [6]]);
    const image = three.daemon.image as Uint8Array;
    expect([1, 2, 3, 4, 6].map((region) => isCleanIn(image, region))).toEqual([
      true,
      false,
      false,
      false,
      false,
    ]);
  },
);

it('a node that has joined since knows those regions too', () => {
  const first = new LoneDaemon('disk', { nodes: [1, 2, 3] });
  first.image?.fill(0xff, BITMAP_OFFSET, BITMAP_OFFSET + 1);
  const one = resumed(first);
  recordLegs(one, ONE_MISSING);
  writeAndClear(one, [2, 3, 4]);
  const two = resumed(new LoneDaemon('disk', { beside: first, sharesImage: true }));
  first.crash();
  expect([two.daemon.replica.member?.writer, dirtyOf(two)]).toEqual([2, []]);
});

it.each([
  ['a leg is missing', (writer: Node) => recordLegs(writer, ONE_MISSING)],
  ['the image lacks its clear', () => {}],
])('a mark that only two dead nodes had is found although %s', (_, prepare) => {
  const [one, two, ...others] = fiveNodes();
  prepare(one);
  write(two, 5);
  one.daemon.holdsWrites = true;
  clear(two, 5);
  for (const { daemon } of others) daemon.isDeaf = true;
  one.daemon.release();
  write(two, 5);
  one.daemon.crash(two.daemon);
  expect(others.map(dirtyOf)).toEqual([[5], [5], [5]]);
  expect(isCleanIn(one.daemon.image as Uint8Array, 5)).toBe(false);
});

it.each([
  ['before', (mark: () => void, die: () => void) => [mark, die]],
  ['while the image is read', (mark: () => void, die: () => void) => [die, mark]],
])('such a mark is found in a region that a survivor marks %s', (_, order) => {
  const [one, two, three, ...others] = fiveNodes();
  const mark = (): void => void three.daemon.ask(three.log, 'MARK_REGION', 5);
  const die = (): void => {
    for (const { daemon } of [three, ...others]) daemon.isDeaf = true;
    write(two, 5);
    three.daemon.holdsReads = true;
    one.daemon.crash(two.daemon);
  };
  for (const step of order(mark, die)) {
    step();
    if (step === mark) three.daemon.send(three.log, 'FLUSH');
  }
  three.daemon.release();
  three.daemon.ask(three.log, 'CLEAR_REGION', 5);
  three.daemon.tick(three.log, 1);
  expect(others.map(dirtyOf)).toEqual([[5], [5]]);
});

it.each([
  ['one node', 1, []],
  ['two nodes', 2, [0, 1, 2, 3, 4, 5, 6, 7]],
])('after the death of %s a core log doubts what may have been written', (_, count, dirty) => {
  const [one, two, three] = fiveNodes('core');
  for (let region = 0; region < REGIONS; region++) {
    one.daemon.ask(one.log, 'GET_RESYNC_WORK');
    const [, work] = one.daemon.work;
    one.daemon.ask(one.log, 'SET_REGION_SYNC', work, 1);
    one.daemon.ask(one.log, 'CLEAR_REGION', work);
  }
  one.daemon.tick(one.log, 1);
  expect(dirtyOf(three)).toEqual([]);
  one.daemon.crash(...[two.daemon].slice(0, count - 1));
  expect(dirtyOf(three)).toEqual(dirty);
});
