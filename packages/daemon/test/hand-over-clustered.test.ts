import { RequestType } from '@dmlog/protocol';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { clusterOf, replyTo } from './cluster-nodes.js';
import {
  becomes,
  dirty,
  expectAsBefore,
  expectOk,
  isLive,
  KINDS,
  Machines,
  value,
  write,
} from './clustered-machines.js';
import { u64s } from './kernel.js';

/**
 * Daemons of clustered logs that give their place to another process, and what is left when one of the two
 * dies meanwhile.
 */

const CLUSTERS = [[[1]], [[1, 2]], [[1, 2, 3]]] as const;

afterEach(() => {
  vi.useRealTimers();
});

describe.each(KINDS)('%s', (kind, of, text) => {
  /** Every mark that was made before is there, on all nodes and the image. */
  async function expectMarked(machines: Machines, regions: readonly number[]): Promise<void> {
    for (const kernel of machines.kernels.values()) {
      await becomes(isLive(kernel, of, machines.kernels.size), true);
      await expectAsBefore(kernel, of);
      for (const region of regions)
        expect(await value(kernel, of, RequestType.IS_CLEAN, region), `region ${region}`).toBe(0);
    }
    if (kind === 'clustered-disk')
      for (const region of regions) expect(machines.device.isClean(region), `region ${region}`).toBe(false);
  }

  it.each(CLUSTERS)('is handed over on nodes %j, one after the other, as it is', async (ids) => {
    const machines = new Machines([...ids]);
    await machines.sync(of, text);
    const marked: number[] = [];
    for (const id of ids) {
      for (const other of ids) {
        await write(machines.kernel(other), of, marked.length);
        marked.push(marked.length);
      }
      const next = await machines.succeed(id);
      // Neither "unknown" nor a reconnect: the kernel's next request is answered.
      await expectOk(next, of, RequestType.FLUSH);
      await expectMarked(machines, marked);
      expect(next.lines.filter(({ level }) => (level as number) >= 50)).toEqual([]);
    }
    const positions = new Set([...machines.kernels.values()].map((kernel) => clusterOf(kernel, of).digest));
    await becomes(() => Promise.resolve(dirty(machines.kernel(1), of)), marked.length);
    expect(positions.size).toBe(1);
  });

  it.each(CLUSTERS)('is handed over on nodes %j without waiting for any timer', async (ids) => {
    const machines = new Machines([...ids]);
    await machines.sync(of, text);
    for (const id of ids) {
      await write(machines.kernel(id), of, id);
      vi.useFakeTimers({ toFake: ['setTimeout', 'setInterval'] });
      const next = await machines.succeed(id);
      // Asked at once, by all nodes: what cannot be answered yet is answered when it can.
      const others = [...machines.kernels.values()].filter((kernel) => kernel !== next);
      const asked = [
        ...others.map(
          (kernel) => [kernel, kernel.send(of, RequestType.MARK_REGION, u64s([10 + id]))] as const,
        ),
        ...[next, ...others].map((kernel) => [kernel, kernel.send(of, RequestType.FLUSH, u64s([]))] as const),
        [next, next.send(of, RequestType.IN_SYNC, u64s([id]))] as const,
      ];
      for (const [kernel, seq] of asked) await replyTo(kernel, seq);
      vi.useRealTimers();
    }
    await expectMarked(machines, [...ids]);
  });

  it('lets the daemon before it end only when it takes part: both would need the processor', async () => {
    const machines = new Machines([1, 2]);
    await machines.sync(of, text);
    const { handOver } = machines.kernel(1).daemon;
    const phases: string[] = [];
    const next = await machines.start(1, {
      descriptor: null,
      takeOver: async () => {
        const paused = await handOver?.pause();
        await handOver?.letGo();
        return paused ?? { owed: true, pausedAtMs: null };
      },
      onServing: () => {
        phases.push(clusterOf(machines.kernel(1), of).phase);
        void handOver?.release();
      },
    });
    expect(phases).toEqual([]);
    await next.daemon.joined;
    await becomes(() => Promise.resolve(phases.join()), 'active');
  });

  it.each([[[1]], [[1, 2]]])(
    'serves on, on nodes %j, where the next daemon dies before it is given the place',
    async (ids) => {
      const machines = new Machines([...ids]);
      await machines.sync(of, text);
      const first = machines.kernel(1);
      await write(first, of, 4);
      await expect(
        machines.succeed(1, async () => {
          throw new Error('death');
        }),
      ).rejects.toThrow('death');
      first.daemon.handOver?.resume();
      await write(first, of, 5);
      await expectMarked(machines, [4, 5]);
    },
  );

  it.each(CLUSTERS)('goes on, on nodes %j, where the daemon dies that has offered its place', async (ids) => {
    const machines = new Machines([...ids]);
    await machines.sync(of, text);
    await write(machines.kernel(1), of, 4);
    const next = await machines.succeed(1, (before) => before.daemon.stop('death'));
    await write(next, of, 5);
    await expectMarked(machines, [4, 5]);
  });

  it.each(CLUSTERS)(
    'is found, on nodes %j, where the next daemon dies with the place in its hands',
    async (ids) => {
      const machines = new Machines([...ids]);
      await machines.sync(of, text);
      await write(machines.kernel(1), of, 4);
      const before = machines.kernel(1);
      await before.daemon.handOver?.pause();
      await before.daemon.handOver?.letGo();
      // The next one read nothing of it: whoever comes then finds what the first one left.
      const last = await machines.start(1);
      await write(last, of, 5);
      await expectMarked(machines, [4, 5]);
      await before.daemon.handOver?.release();
    },
  );

  it.each(CLUSTERS)('is found, on nodes %j, where the next daemon dies while it joins', async (ids) => {
    const machines = new Machines([...ids]);
    await machines.sync(of, text);
    await write(machines.kernel(1), of, 4);
    const next = await machines.succeed(1);
    next.send(of, RequestType.MARK_REGION, u64s([5]));
    await next.daemon.stop('death');
    const last = await machines.start(1);
    await write(last, of, 6);
    // Whether the mark was kept depends on nothing: it was not answered by a FLUSH, but it was taken.
    await expectMarked(machines, [4, 5, 6]);
  });
});
