import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { Errno, type Reply, RequestType } from '@dmlog/protocol';
import { expect } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import type { DaemonConfig, ServeStart } from '../src/index.js';
import { RuntimeState } from '../src/state/runtime-state.js';
import { ClusterNodes, clusterOf, replyTo } from './cluster-nodes.js';
import { errnoOf, type Kernel, log, MemoryDevice, type TestLog, u64s, values } from './kernel.js';

export const REGIONS = 20;
export const SIZE = 1024;
export const KINDS = [
  ['clustered-core', log('LVM-core', 1), `${REGIONS * SIZE} clustered-core ${SIZE}`],
  ['clustered-disk', log('LVM-disk', 2), `${REGIONS * SIZE} clustered-disk /dev/log ${SIZE}`],
] as const;

/** The answer; asked again, as by a kernel, where that is the answer. */
export async function ask(
  kernel: Kernel,
  of: TestLog,
  type: RequestType,
  ...numbers: number[]
): Promise<Reply> {
  for (let again = 0; ; again++) {
    const reply = await replyTo(kernel, kernel.send(of, type, u64s(numbers)));
    if (errnoOf(reply) !== Errno.EAGAIN || again === 100) return reply;
  }
}

export async function expectOk(
  kernel: Kernel,
  of: TestLog,
  type: RequestType,
  ...numbers: number[]
): Promise<void> {
  expect(errnoOf(await ask(kernel, of, type, ...numbers)), `request ${type} ${numbers}`).toBe(0);
}

/** A log of two or three nodes with a runtime directory each. */
export class Machines {
  readonly device = new MemoryDevice(REGIONS);
  readonly nodes: ClusterNodes;
  readonly kernels = new Map<number, Kernel>();
  readonly #directories = new Map<number, string>();
  readonly #ids: number[];
  /** Of all of them, as far as the runtime state is concerned. */
  boot = 1;
  config: Partial<DaemonConfig> = {};
  #seq = 10_000;

  constructor(ids: number[]) {
    this.#ids = ids;
    this.nodes = new ClusterNodes(ids, { '/dev/log': this.device, [this.device.deviceNumber]: this.device });
    for (const id of ids) this.#directories.set(id, scratchDirectory());
  }

  kernel(id: number): Kernel {
    return this.kernels.get(id) as Kernel;
  }

  async start(id: number, start?: ServeStart): Promise<Kernel> {
    const runtimeDir = this.#directories.get(id) as string;
    this.#seq += 10_000;
    const kernel = await this.nodes.start(id, { ...this.config, runtimeDir }, undefined, {
      openState: (_config, logger) =>
        new RuntimeState({ runtimeDir, logger, bootId: `boot ${this.boot} of ${id}` }),
      firstSeq: this.#seq,
      ...(start === undefined ? {} : { start }),
    });
    this.kernels.set(id, kernel);
    return kernel;
  }

  /**
   * A daemon in the place of the one that serves. `meanwhile` comes between the pause of that one and its
   * end.
   */
  succeed(id: number, meanwhile: (before: Kernel) => Promise<void> = async () => {}): Promise<Kernel> {
    const before = this.kernel(id);
    const { handOver } = before.daemon;
    return this.start(id, {
      descriptor: null,
      takeOver: async () => {
        const paused = await handOver?.pause();
        await meanwhile(before);
        await handOver?.letGo();
        return paused ?? { owed: true, pausedAtMs: null };
      },
      onServing: () => void handOver?.release(),
    });
  }

  /** Where the node's daemon keeps what outlives it. */
  stateOf(id: number): string {
    return join(this.#directories.get(id) as string, 'state');
  }

  files(id: number): string[] {
    return readdirSync(this.stateOf(id)).filter((name) => name !== 'last-seq');
  }

  /** All nodes resume the log; the first recovers all of it and clears what it wrote. */
  async sync(of: TestLog, text: string): Promise<void> {
    for (const id of this.#ids) {
      const kernel = await this.start(id);
      const data = new TextEncoder().encode(text);
      expect(errnoOf(await replyTo(kernel, kernel.send(of, RequestType.CTR, data)))).toBe(0);
      await expectOk(kernel, of, RequestType.RESUME);
    }
    const first = this.kernel(this.#ids[0] as number);
    for (let region = 0; region < REGIONS; region++) {
      const [has, work] = values(await ask(first, of, RequestType.GET_RESYNC_WORK)) as [number, number];
      expect(has).toBe(1);
      await expectOk(first, of, RequestType.SET_REGION_SYNC, work, 1);
      await expectOk(first, of, RequestType.CLEAR_REGION, work);
    }
    for (const kernel of this.kernels.values())
      await becomes(async () => clusterOf(kernel, of).staleCount + dirty(kernel, of), 0);
  }
}

export const dirty = (kernel: Kernel, of: TestLog) =>
  kernel.daemon.status().logs.find(({ uuid }) => uuid === of.uuid)?.dirtyCount ?? -1;

export async function becomes(what: () => Promise<unknown>, wanted: unknown): Promise<void> {
  let last: unknown;
  const deadline = performance.now() + 20_000;
  while (performance.now() < deadline) {
    last = await what();
    if (last === wanted) return;
    await new Promise((resolve) => setTimeout(resolve, 2));
  }
  throw new Error(`stays ${last}, not ${wanted}`);
}

export async function write(kernel: Kernel, of: TestLog, region: number): Promise<void> {
  await expectOk(kernel, of, RequestType.MARK_REGION, region);
  await expectOk(kernel, of, RequestType.FLUSH);
}

export const value = async (kernel: Kernel, of: TestLog, type: RequestType, ...numbers: number[]) =>
  values(await ask(kernel, of, type, ...numbers))[0];

/** Nothing is to be resynced, and no table to be reloaded. */
export async function expectAsBefore(kernel: Kernel, of: TestLog): Promise<void> {
  expect(await value(kernel, of, RequestType.GET_SYNC_COUNT)).toBe(REGIONS);
  expect(values(await ask(kernel, of, RequestType.GET_RESYNC_WORK))).toEqual([0, 0]);
  expect(clusterOf(kernel, of)).toMatchObject({ staleCount: 0, needReload: [] });
}

export const isLive = (kernel: Kernel, of: TestLog, members: number) => () =>
  Promise.resolve(
    clusterOf(kernel, of).members.filter(({ presence }) => presence === 'live').length === members,
  );
