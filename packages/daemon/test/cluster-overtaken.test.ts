import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { RequestType } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import { clusterOf, replyTo } from './cluster-nodes.js';
import {
  ask,
  becomes,
  expectAsBefore,
  expectOk,
  isLive,
  KINDS,
  Machines,
  value,
  write,
} from './clustered-machines.js';
import { values } from './kernel.js';

const [, OF, TEXT] = KINDS[1];
const REGION = 5;

/** Only node 1 has the mirror up. It became the writer by a transfer if it did not start first. */
async function lastOf(ids: number[]): Promise<Machines> {
  const machines = new Machines(ids);
  await machines.sync(OF, TEXT);
  await becomes(async () => clusterOf(machines.kernel(1), OF).writer, 1);
  for (const id of [2, 3])
    for (const type of [RequestType.PRESUSPEND, RequestType.POSTSUSPEND, RequestType.DTR])
      await expectOk(machines.kernel(id), OF, type);
  await becomes(async () => clusterOf(machines.kernel(1), OF).members.length, 1);
  await becomes(async () => machines.device.isClean(REGION), true);
  return machines;
}

/** The other nodes have quorum without node 1. They leave the region dirty on the image, and no state. */
async function overtake({ nodes, device }: Machines): Promise<void> {
  nodes.network.partition([[1], [2, 3]]);
  nodes.network.run(10_000);
  device.media[BITMAP_OFFSET] = (device.media[BITMAP_OFFSET] as number) & ~(1 << REGION);
  nodes.network.heal();
  nodes.network.run(10_000);
}

/** A FLUSH of another region waits until node 1 has read and written the image. */
async function expectDirty(machines: Machines): Promise<void> {
  await write(machines.kernel(1), OF, 9);
  const isClean = await value(machines.kernel(1), OF, RequestType.IS_CLEAN, REGION);
  expect([isClean, machines.device.isClean(REGION)]).toEqual([0, false]);
}

describe('a region that other nodes left dirty while this one was cut off stays dirty', () => {
  it('if this node became the writer by a transfer', async () => {
    const machines = await lastOf([2, 1, 3]);
    await overtake(machines);
    await expectDirty(machines);
  });

  it('if the last daemon had cleared it, and could not write that', async () => {
    const machines = await lastOf([1, 2, 3]);
    await write(machines.kernel(1), OF, REGION);
    machines.device.failWrites = true;
    await expectOk(machines.kernel(1), OF, RequestType.CLEAR_REGION, REGION);
    await becomes(() => value(machines.kernel(1), OF, RequestType.IS_CLEAN, REGION), 1);
    await machines.kernel(1).daemon.stop('death');
    machines.device.failWrites = false;
    await overtake(machines);
    await machines.start(1);
    await expectDirty(machines);
  });

  it.for(['runs', 'restarts'])(
    'if it was marked here, and is cleared afterwards. The daemon %s',
    async (how) => {
      const machines = await lastOf([1, 2, 3]);
      await write(machines.kernel(1), OF, REGION);
      if (how === 'restarts') await machines.kernel(1).daemon.stop('death');
      await overtake(machines);
      if (how === 'restarts') await machines.start(1);
      await expectOk(machines.kernel(1), OF, RequestType.FLUSH);
      await expectOk(machines.kernel(1), OF, RequestType.CLEAR_REGION, REGION);
      await becomes(async () => clusterOf(machines.kernel(1), OF).members[0]?.marks, 0);
      await expectDirty(machines);
    },
  );
});

it.for(['restarts', 'keeps its quorum'])(
  'the only node with the mirror doubts no mark if it %s',
  async (how) => {
    const machines = await lastOf([1, 2, 3]);
    const { network } = machines.nodes;
    await write(machines.kernel(1), OF, REGION);
    if (how === 'restarts') {
      await machines.kernel(1).daemon.stop('death');
      await machines.start(1);
    } else {
      network.partition([[1, 2], [3]]);
      network.run(10_000);
      network.heal();
      network.run(10_000);
    }
    await write(machines.kernel(1), OF, 9);
    await expectAsBefore(machines.kernel(1), OF);
  },
);

it('a copy that the group has not heard of counts no more once an absent node may have continued', async () => {
  const machines = new Machines([1, 2]);
  for (const id of [1, 2]) {
    const kernel = await machines.start(id);
    await replyTo(kernel, kernel.send(OF, RequestType.CTR, new TextEncoder().encode(TEXT)));
    await expectOk(kernel, OF, RequestType.RESUME);
  }
  await machines.kernel(2).daemon.stop('death');
  await becomes(isLive(machines.kernel(1), OF, 1), true);
  const nextWork = async () =>
    values(await ask(machines.kernel(1), OF, RequestType.GET_RESYNC_WORK))[1] as number;
  const copied = await nextWork();
  await expectOk(machines.kernel(1), OF, RequestType.SET_REGION_SYNC, copied, 1);
  const copying = await nextWork();
  await machines.kernel(1).daemon.stop('death');
  const kernel = await machines.start(1);
  await becomes(isLive(kernel, OF, 1), true);
  await expectOk(kernel, OF, RequestType.SET_REGION_SYNC, copying, 1);
  for (const region of [copied, copying])
    expect(await value(kernel, OF, RequestType.IN_SYNC, region)).toBe(0);
});
