import { Errno, RequestType } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import type { Legs } from '../src/devices/opened-store.js';
import { clusterOf, replyTo } from './cluster-nodes.js';
import {
  ask,
  becomes,
  expectOk,
  KINDS,
  Machines,
  REGIONS,
  SIZE,
  value,
  write,
} from './clustered-machines.js';
import { errnoOf, type Kernel, type TestLog } from './kernel.js';

/**
 * Fsyncs of a clustered mirror's kernel that fail on a leg: no request tells of them, an event of
 * device-mapper does.
 */

const [, OF, TEXT] = KINDS[1];
const NEXT: TestLog = { ...OF, luid: { ...OF.luid, low: OF.luid.low + 100 } };
const REGION_BYTES = SIZE * 512;
const LOST = /MAY HAVE LOST WRITES/;

const losses = ({ lines }: Kernel) => lines.filter(({ msg }) => LOST.test(String(msg))).length;

/** One node, whose mirror has come in sync: of that there is an event, too. */
async function inSync(machines = new Machines([1])): Promise<Machines> {
  machines.device.mirror = { name: 'm', events: 7 };
  await machines.sync(OF, TEXT);
  expect(await value(machines.kernel(1), OF, RequestType.GET_SYNC_COUNT)).toBe(REGIONS);
  machines.device.mirror = { name: 'm', events: 8 };
  await writeAndClear(machines, OF, 1);
  await becomes(async () => machines.device.isClean(1), true);
  return machines;
}

/** Two nodes in sync, on two legs of zeros. Each kernel has its own count of events. */
async function twoNodesInSync() {
  const machines = new Machines([1, 2]);
  const { device } = machines;
  const seen = { 1: { name: 'm', events: 7 }, 2: { name: 'm', events: 7 } };
  const [firstLeg, secondLeg] = [0, 1].map(() => new Uint8Array(REGIONS * REGION_BYTES)) as [
    Uint8Array,
    Uint8Array,
  ];
  const readable = [firstLeg, secondLeg].map((data) => ({
    read: async (target: Uint8Array, from: number) => target.set(data.subarray(from, from + target.length)),
    close: async () => {},
  }));
  const open = device.open.bind(device);
  let opened = 0;
  device.open = () => {
    const made = open();
    const node = ++opened === 1 ? 1 : 2;
    const mirror: Legs['mirror'] = (done) => setImmediate(() => done(null, seen[node]));
    return { ...made, legs: { ...made.legs, mirror, open: async () => readable } };
  };
  await machines.sync(OF, TEXT);
  for (const node of [1, 2] as const) {
    expect(await value(machines.kernel(node), OF, RequestType.GET_SYNC_COUNT)).toBe(REGIONS);
    seen[node] = { name: 'm', events: 8 };
  }
  await writeAndClear(machines, OF, 1);
  await becomes(async () => device.isClean(1), true);
  return { machines, seen, secondLeg };
}

async function writeAndClear(machines: Machines, of: TestLog, region: number): Promise<void> {
  await write(machines.kernel(1), of, region);
  await expectOk(machines.kernel(1), of, RequestType.CLEAR_REGION, region);
}

async function expectLost(machines: Machines, of: TestLog, region: number): Promise<void> {
  await expectOk(machines.kernel(1), of, RequestType.CLEAR_REGION, region);
  await becomes(async () => losses(machines.kernel(1)), 1);
  expect(await value(machines.kernel(1), of, RequestType.IS_CLEAN, region)).toBe(0);
  // A suspend flushes the legs, and is answered when every clear is on the log device. That flush is good.
  const { legFlushes } = machines.device;
  for (const type of [RequestType.PRESUSPEND, RequestType.POSTSUSPEND])
    await expectOk(machines.kernel(1), of, type);
  expect(machines.device.legFlushes).toBeGreaterThan(legFlushes);
  expect(machines.device.isClean(region)).toBe(false);
}

/** With `isNext` set, the next look at the mirror's events waits for `end`. */
function slowLooks({ device }: Machines): { isNext: boolean; end: () => void } {
  const slow = { isNext: false, end: (): void => expect.fail('no look waits') };
  const open = device.open.bind(device);
  device.open = () => {
    const made = open();
    const mirror: Legs['mirror'] = (done) => {
      if (slow.isNext) slow.end = () => made.legs.mirror?.(done);
      else made.legs.mirror?.(done);
      slow.isNext = false;
    };
    return { ...made, legs: { ...made.legs, mirror } };
  };
  return slow;
}

it('takes the event of the sync for no failure if the first look at a table is overtaken', async () => {
  const machines = new Machines([1]);
  const { device } = machines;
  const slow = slowLooks(machines);
  device.mirror = { name: 'm', events: 7 };
  await machines.sync(OF, TEXT);
  const kernel = machines.kernel(1);
  await replyTo(kernel, kernel.send(NEXT, RequestType.CTR, new TextEncoder().encode(TEXT)));
  for (const type of [RequestType.PRESUSPEND, RequestType.POSTSUSPEND]) await expectOk(kernel, OF, type);
  slow.isNext = true;
  await expectOk(kernel, NEXT, RequestType.RESUME);
  expect(await value(kernel, NEXT, RequestType.GET_SYNC_COUNT)).toBe(REGIONS);
  device.mirror = { name: 'm', events: 8 };
  expect(await value(kernel, NEXT, RequestType.GET_SYNC_COUNT)).toBe(REGIONS);
  expect(losses(kernel)).toBe(0);
});

describe('a failed fsync of a clustered mirror', () => {
  it('under a table whose suspend was lost is noticed, though the first look at the next is overtaken', async () => {
    const machines = new Machines([1]);
    const slow = slowLooks(machines);
    await inSync(machines);
    const kernel = machines.kernel(1);
    await replyTo(kernel, kernel.send(NEXT, RequestType.CTR, new TextEncoder().encode(TEXT)));
    machines.device.mirror = { name: 'm', events: 9 };
    // This request shows that the table is in use. The kernel then reconnects, and resumes it.
    await ask(kernel, NEXT, RequestType.IN_SYNC, 0);
    slow.isNext = true;
    await expectOk(kernel, NEXT, RequestType.RESUME);
    await value(kernel, NEXT, RequestType.GET_SYNC_COUNT);
    slow.end();
    await becomes(async () => losses(kernel), 1);
  });

  it('keeps what was written dirty, though the next flush of the legs is good', async () => {
    const machines = await inSync();
    expect(losses(machines.kernel(1))).toBe(0);
    await write(machines.kernel(1), OF, 5);
    machines.device.mirror = { name: 'm', events: 9 };
    await expectLost(machines, OF, 5);
  });

  it('is noticed when the kernel asks for the sync count, though it clears nothing any more', async () => {
    const machines = await inSync();
    await write(machines.kernel(1), OF, 5);
    machines.device.mirror = { name: 'm', events: 9 };
    await value(machines.kernel(1), OF, RequestType.GET_SYNC_COUNT);
    await becomes(async () => losses(machines.kernel(1)), 1);
  });

  it('needs another table: with the same one the kernel may go on writing one leg', async () => {
    const machines = await inSync();
    const kernel = machines.kernel(1);
    await write(kernel, OF, 5);
    machines.device.mirror = { name: 'm', events: 9 };
    await expectLost(machines, OF, 5);
    await expectOk(kernel, OF, RequestType.RESUME);
    expect(clusterOf(kernel, OF).needReload).toEqual([1]);
  });

  it('is noticed after a flush for which the legs could not be asked', async () => {
    const machines = await inSync();
    const { device } = machines;
    await write(machines.kernel(1), OF, 5);
    device.mirror = { name: 'm', events: 9 };
    device.failLegs = Object.assign(new Error('not now'), { code: 'ERR_LEG_FLUSH' });
    const { legFlushes } = device;
    await expectOk(machines.kernel(1), OF, RequestType.CLEAR_REGION, 5);
    await becomes(async () => device.legFlushes > legFlushes, true);
    // By the next turn the flush has taken its result.
    await new Promise(setImmediate);
    device.failLegs = false;
    await expectLost(machines, OF, 5);
  });

  it('is noticed by the next daemon', async () => {
    const machines = await inSync();
    await write(machines.kernel(1), OF, 5);
    await machines.kernel(1).daemon.stop('death');
    machines.device.mirror = { name: 'm', events: 9 };
    await machines.start(1);
    await expectLost(machines, OF, 5);
  });

  it('is noticed from its first flush on by a daemon that finds no events with the state, as an older one leaves it', async () => {
    const machines = new Machines([1]);
    await machines.sync(OF, TEXT);
    await machines.kernel(1).daemon.stop('death');
    machines.device.mirror = { name: 'm', events: 8 };
    await machines.start(1);
    await writeAndClear(machines, OF, 1);
    await becomes(async () => machines.device.isClean(1), true);
    await write(machines.kernel(1), OF, 5);
    machines.device.mirror = { name: 'm', events: 9 };
    await expectLost(machines, OF, 5);
  });

  it('is noticed with a table that was loaded into a mirror in sync, and hears that only when it is live', async () => {
    const machines = await inSync();
    const kernel = machines.kernel(1);
    await replyTo(kernel, kernel.send(NEXT, RequestType.CTR, new TextEncoder().encode(TEXT)));
    expect(await value(kernel, NEXT, RequestType.GET_SYNC_COUNT)).toBe(0);
    for (const type of [RequestType.PRESUSPEND, RequestType.POSTSUSPEND]) await expectOk(kernel, OF, type);
    await expectOk(kernel, NEXT, RequestType.RESUME);
    await expectOk(kernel, OF, RequestType.DTR);
    expect(await value(kernel, NEXT, RequestType.GET_SYNC_COUNT)).toBe(REGIONS);
    machines.device.mirror = { name: 'm', events: 9 };
    await writeAndClear(machines, NEXT, 1);
    await becomes(async () => machines.device.isClean(1), true);
    await write(kernel, NEXT, 5);
    machines.device.mirror = { name: 'm', events: 10 };
    await expectLost(machines, NEXT, 5);
  });

  it('of a node that writes nothing itself keeps dirty what another node wrote and cleared', async () => {
    const { machines, seen } = await twoNodesInSync();
    await write(machines.kernel(1), OF, 5);
    seen[2] = { name: 'm', events: 9 };
    await expectOk(machines.kernel(1), OF, RequestType.CLEAR_REGION, 5);
    await becomes(async () => losses(machines.kernel(2)), 1);
    // Until the mark has passed from node 1 to node 2, the region is dirty whatever node 2 does.
    const marks = async () => String(clusterOf(machines.kernel(1), OF).members.map((node) => node.marks > 0));
    await becomes(marks, 'false,true');
    await becomes(async () => value(machines.kernel(1), OF, RequestType.IS_CLEAN, 5), 0);
    await becomes(async () => machines.device.isClean(5), false);
    expect(losses(machines.kernel(1))).toBe(0);
  });

  it.for([
    ['keeps dirty what another node wrote, if the legs differ there', 1, false],
    ['lets the other node clear, if the legs are equal', 0, true],
  ] as const)('whose event looks like that of a failed FLUSH %s', async ([, lostByte, isClean]) => {
    const { machines, seen, secondLeg } = await twoNodesInSync();
    const { device } = machines;
    await write(machines.kernel(1), OF, 5);
    secondLeg[5 * REGION_BYTES] = lostByte;
    device.failWrites = true;
    await expectOk(machines.kernel(2), OF, RequestType.MARK_REGION, 7);
    expect(errnoOf(await ask(machines.kernel(2), OF, RequestType.FLUSH))).toBe(Errno.EIO);
    seen[2] = { name: 'm', events: 10 };
    device.failWrites = false;
    await becomes(async () => errnoOf(await ask(machines.kernel(1), OF, RequestType.FLUSH)), 0);
    await expectOk(machines.kernel(1), OF, RequestType.CLEAR_REGION, 5);
    await becomes(async () => device.isClean(5) || losses(machines.kernel(2)) > 0, true);
    await becomes(async () => clusterOf(machines.kernel(1), OF).members[0]?.marks, 0);
    expect([device.isClean(5), losses(machines.kernel(2))]).toEqual([isClean, lostByte]);
  });
});

it.for([
  ['keeps dirty what another node wrote, if the legs differ there', 1, false],
  ['lets the other node clear, if the legs are equal', 0, true],
] as const)('a daemon that dies in the flush of a suspend %s', async ([, lostByte, isClean]) => {
  const { machines, secondLeg } = await twoNodesInSync();
  const { device } = machines;
  await write(machines.kernel(1), OF, 5);
  await becomes(async () => clusterOf(machines.kernel(2), OF).members[0]?.marks, 1);
  const { legFlushes } = device;
  device.beforeLegsFlushed = () => new Promise(() => {});
  await expectOk(machines.kernel(2), OF, RequestType.PRESUSPEND);
  machines.kernel(2).send(OF, RequestType.POSTSUSPEND, new Uint8Array());
  await becomes(async () => device.legFlushes > legFlushes, true);
  await machines.kernel(2).daemon.stop('death');
  secondLeg[5 * REGION_BYTES] = lostByte;
  device.beforeLegsFlushed = async () => {};
  await expectOk(machines.kernel(1), OF, RequestType.CLEAR_REGION, 5);
  await expectOk(await machines.start(2), OF, RequestType.POSTSUSPEND);
  await becomes(async () => clusterOf(machines.kernel(1), OF).members[0]?.marks, 0);
  expect(await value(machines.kernel(1), OF, RequestType.IS_CLEAN, 5)).toBe(Number(isClean));
});

it('a node that cannot check the legs at its suspend keeps dirty what another node wrote', async () => {
  const { machines } = await twoNodesInSync();
  await write(machines.kernel(1), OF, 5);
  await becomes(async () => clusterOf(machines.kernel(2), OF).members[0]?.marks, 1);
  machines.device.failLegs = Object.assign(new Error('not now'), { code: 'ERR_LEG_FLUSH' });
  for (const type of [RequestType.PRESUSPEND, RequestType.POSTSUSPEND])
    await expectOk(machines.kernel(2), OF, type);
  machines.device.failLegs = false;
  await expectOk(machines.kernel(1), OF, RequestType.CLEAR_REGION, 5);
  await becomes(async () => clusterOf(machines.kernel(1), OF).members[0]?.marks, 0);
  expect(await value(machines.kernel(1), OF, RequestType.IS_CLEAN, 5)).toBe(0);
});
