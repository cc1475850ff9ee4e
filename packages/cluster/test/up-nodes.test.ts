import { expect, it } from 'vitest';
import { EntryType, entry } from '../src/agreed/entries.js';
import { readUpNodes } from '../src/image/up-nodes.js';
import { ClusteredLog } from '../src/node/clustered-log.js';
import { LoneDaemon } from './lone-daemon.js';

function daemonThatLists(canBeAsked: (nodeId: number) => boolean) {
  const daemon = new LoneDaemon('disk');
  const { upNodes } = daemon.replica.image as NonNullable<typeof daemon.replica.image>;
  upNodes.canBeAsked = canBeAsked;
  const image = daemon.image as Uint8Array;
  return { daemon, upNodes, image, log: new ClusteredLog(daemon.replica, false) };
}

it('the image lists a node from its RESUME to its suspend', () => {
  const { daemon, image, log } = daemonThatLists(() => true);
  expect(daemon.ask(log, 'RESUME')).toBe(0);
  expect(readUpNodes(image)).toEqual([1]);
  daemon.ask(log, 'PRESUSPEND');
  expect(daemon.ask(log, 'POSTSUSPEND')).toBe(0);
  expect(readUpNodes(image)).toEqual([]);
});

it('the image lists no node whose daemon is too old to be asked', () => {
  const { daemon, image, log } = daemonThatLists(() => false);
  expect(daemon.ask(log, 'RESUME')).toBe(0);
  expect(readUpNodes(image)).toEqual([]);
});

it('a founder keeps the nodes listed that it awaits, and no others', () => {
  const { daemon, upNodes, image, log } = daemonThatLists(() => true);
  image.set([2, 0, 0, 0, 3, 0, 0, 0], 512);
  upNodes.awaited = [3];
  daemon.ask(log, 'RESUME');
  expect(readUpNodes(image)).toEqual([3, 1]);
  upNodes.awaited = [];
  daemon.submit([entry(EntryType.REQUEST_ACKS)]);
  expect(readUpNodes(image)).toEqual([1]);
});
