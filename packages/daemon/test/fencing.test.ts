import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Replica } from '@dmlog/cluster';
import { Presence } from '@dmlog/cluster/internal';
import { fencingTroubles } from '@dmlog/control/internal';
import { RequestType } from '@dmlog/protocol';
import pino from 'pino';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { ReplicaControls } from '../../cluster/src/node/replica-controls.js';
import type { DaemonAdmin } from '../src/admin/daemon-admin.js';
import { operatorMethods } from '../src/admin/methods.js';
import { type ConfirmFenced, confirmationOf, Fencing } from '../src/cluster/fencing/fencing.js';
import { FenceGate } from '../src/cluster/fencing/gate.js';
import { Losses } from '../src/cluster/fencing/losses.js';
import { parseConfig } from '../src/config/load.js';
import { clusterOf, replyTo } from './cluster-nodes.js';
import { ask, becomes, expectOk, isLive, KINDS, Machines, value, write } from './clustered-machines.js';
import { errnoOf, type Kernel, u64s, values } from './kernel.js';

interface Gated {
  readonly controls: ReplicaControls;
  readonly gate: FenceGate;
}

const byHand = ({ daemon }: Kernel, node: number): unknown =>
  operatorMethods(daemon.operable as DaemonAdmin, () => daemon.status())['fenced']?.({ node });

describe.each(KINDS)('%s', (kind, of, text) => {
  const hasImage = kind === 'clustered-disk';
  const work = async (kernel: Kernel) => values(await ask(kernel, of, RequestType.GET_RESYNC_WORK));
  const waitsFor = (kernel: Kernel, nodes: string) =>
    becomes(async () => clusterOf(kernel, of).unfenced?.join(), nodes);

  async function reload(kernel: Kernel): Promise<void> {
    for (const type of [RequestType.PRESUSPEND, RequestType.POSTSUSPEND, RequestType.RESUME])
      await expectOk(kernel, of, type);
  }

  /** Node 3 is cut off while it writes region 5, and the others have reloaded their tables. */
  async function loseThird(fencing: 'off' | 'manual', confirmFenced?: ConfirmFenced): Promise<Machines> {
    const machines = new Machines([1, 2, 3]);
    machines.config = { cluster: { reload: 'off', fencing } };
    if (confirmFenced !== undefined) machines.nodes.access = () => ({ confirmFenced });
    await machines.sync(of, text);
    await write(machines.kernel(3), of, 5);
    machines.nodes.network.partition([[1, 2], [3]]);
    for (const id of [1, 2]) await becomes(isLive(machines.kernel(id), of, 2), true);
    for (const id of [1, 2]) await reload(machines.kernel(id));
    await becomes(async () => clusterOf(machines.kernel(1), of).staleCount, 0);
    return machines;
  }

  it('holds the regions of a lost node, and no others, until an operator confirms on any node', async () => {
    const machines = await loseThird('manual');
    const [first, second] = [machines.kernel(1), machines.kernel(2)];
    expect([await work(first), await work(second)].flat()).toEqual([0, 0, 0, 0]);
    expect(await value(first, of, RequestType.IS_REMOTE_RECOVERING, 5)).toBe(1);
    expect(await value(first, of, RequestType.IS_REMOTE_RECOVERING, 9)).toBe(0);
    await write(first, of, 9);
    expect(fencingTroubles(first.daemon.status().logs)).toMatchObject([{ isUrgent: true }]);
    expect(() => byHand(second, 1)).toThrow('no mirror of this node waits for node 1');
    expect(byHand(second, 3)).toEqual({ logs: [of.uuid] });
    await waitsFor(first, '');
    expect(await work(first)).toEqual([1, 5]);
  });

  it('has a founder wait for a node that it saw in the group, and lost before that node sent the state', async () => {
    const machines = new Machines([1, 2, 3]);
    machines.config = { cluster: { reload: 'off', fencing: 'manual' } };
    const construct = async (id: number): Promise<Kernel> => {
      const kernel = await machines.start(id);
      await replyTo(kernel, kernel.send(of, RequestType.CTR, new TextEncoder().encode(text)));
      return kernel;
    };
    await expectOk(await construct(3), of, RequestType.RESUME);
    machines.nodes.hang(3);
    const founder = await construct(1);
    const resumed = expectOk(founder, of, RequestType.RESUME);
    await becomes(async () => clusterOf(founder, of).phase, 'introducing');
    machines.nodes.network.partition([[1, 2], [3]]);
    await waitsFor(founder, '3');
    // The lost node may be writing the image, and a start has to write it too.
    if (!hasImage) {
      await resumed;
      expect(await work(founder)).toEqual([0, 0]);
    }
    byHand(founder, 3);
    await resumed;
    await becomes(async () => (await work(founder))[0], 1);
  });

  it('asks again until the fencing is confirmed, and never on the side without quorum', async () => {
    const asked: number[] = [];
    let isOff = false;
    const machines = await loseThird('manual', async ({ nodeId }) => {
      asked.push(nodeId);
      if (!isOff) throw new Error('the switch does not answer');
    });
    await becomes(async () => asked.length >= 2, true);
    expect(await work(machines.kernel(1))).toEqual([0, 0]);
    isOff = true;
    await waitsFor(machines.kernel(1), '');
    expect(await work(machines.kernel(1))).toEqual([1, 5]);
    expect(new Set(asked)).toEqual(new Set([3]));
  });

  it('still waits after all daemons were restarted', async () => {
    const machines = await loseThird('manual');
    for (const id of [1, 2]) await machines.kernel(id).daemon.stop('death');
    for (const id of [1, 2]) await machines.start(id);
    await becomes(isLive(machines.kernel(1), of, 2), true);
    expect(clusterOf(machines.kernel(1), of).unfenced).toEqual([3]);
    expect(await work(machines.kernel(1))).toEqual([0, 0]);
  });

  it('tells a node that joins after the loss', async () => {
    const machines = await loseThird('manual');
    for (const type of [RequestType.POSTSUSPEND, RequestType.DTR])
      await expectOk(machines.kernel(2), of, type);
    await machines.kernel(2).daemon.stop('reboot');
    machines.boot++;
    const joiner = await machines.start(2);
    await replyTo(joiner, joiner.send(of, RequestType.CTR, new TextEncoder().encode(text)));
    expect(clusterOf(joiner, of).unfenced).toEqual([]);
    await expectOk(joiner, of, RequestType.RESUME);
    expect(await work(joiner)).toEqual([0, 0]);
  });

  it('waits for the kernel of a node that is back, in place of its fencing', async () => {
    const machines = await loseThird('manual');
    machines.nodes.network.heal();
    for (const kernel of machines.kernels.values()) await becomes(isLive(kernel, of, 3), true);
    for (const kernel of machines.kernels.values()) await waitsFor(kernel, '');
    expect(await work(machines.kernel(1))).toEqual([0, 0]);
    for (const id of [3, 2, 1]) await reload(machines.kernel(id));
    expect(await work(machines.kernel(1))).toEqual([1, 5]);
  });

  it('lets no half of two nodes mark new regions before the other half is fenced', async () => {
    const machines = new Machines([1, 2]);
    machines.config = { cluster: { reload: 'off', fencing: 'manual' } };
    await machines.sync(of, text);
    machines.nodes.network.setExpectedVotes(1);
    machines.nodes.network.partition([[1], [2]]);
    const kernel = machines.kernel(1);
    await waitsFor(kernel, '2');
    await expectOk(kernel, of, RequestType.MARK_REGION, 7);
    const flush = kernel.send(of, RequestType.FLUSH, u64s([]));
    expect(await kernel.settled(flush)).toBeNull();
    byHand(kernel, 2);
    expect(errnoOf(await replyTo(kernel, flush))).toBe(0);
  });

  it(`${hasImage ? 'holds' : 'answers'} new marks while the lost node is the unfenced writer`, async () => {
    const machines = new Machines([1, 2, 3]);
    machines.config = { cluster: { reload: 'off', fencing: 'manual' } };
    await machines.sync(of, text);
    machines.nodes.network.partition([[1], [2, 3]]);
    const kernel = machines.kernel(3);
    await waitsFor(kernel, '1');
    await expectOk(kernel, of, RequestType.MARK_REGION, 7);
    const flush = kernel.send(of, RequestType.FLUSH, u64s([]));
    if (hasImage) {
      expect(await kernel.settled(flush)).toBeNull();
      byHand(kernel, 1);
    }
    expect(errnoOf(await replyTo(kernel, flush))).toBe(0);
  });

  it('without fencing names the risk, recovers at once, and doubts again when the node thaws', async () => {
    const machines = await loseThird('off');
    const first = machines.kernel(1);
    expect(fencingTroubles(first.daemon.status().logs)).toMatchObject([{ isUrgent: false }]);
    expect(await work(first)).toEqual([1, 5]);
    await expectOk(first, of, RequestType.SET_REGION_SYNC, 5, 1);
    await expectOk(first, of, RequestType.CLEAR_REGION, 5);
    await becomes(() => value(first, of, RequestType.IS_CLEAN, 5), 1);
    // The late write has ended before the node hears of the others.
    await expectOk(machines.kernel(3), of, RequestType.CLEAR_REGION, 5);
    machines.nodes.network.heal();
    await becomes(isLive(first, of, 3), true);
    expect(clusterOf(first, of).staleCount).toBe(1);
  });
});

it.each([
  ['a later ring', 16],
  ['a ring that corosync counts anew', 4],
])('a confirmation does not cover a loss in %s', (_name, ring) => {
  const losses = new Losses();
  losses.lose(3, 8);
  const asked = losses.open;
  losses.lose(3, ring);
  for (const loss of asked) losses.settle(loss);
  expect(losses.open).toMatchObject([{ nodeId: 3 }]);
});

it.each([true, false])(
  'holds marks until a lost writer is back, and its write has ended; labelled: %s',
  (labelled) => {
    const nodes = new Map<number, { presence: Presence }>();
    const [lost, other] = [1, 2].map(() => {
      const controls = new ReplicaControls();
      const member = { ring: { seq: 8 }, ringNodes: [2, 3] };
      const parameters = { labelled };
      const replica = {
        controls,
        member,
        parameters,
        image: { hold() {}, lookAgain() {} },
        operational: true,
        state: { nodes },
      } as unknown as Replica;
      const host = { uuid: 'm', replica, wake() {}, hurryReload() {} };
      const logger = pino({ level: 'silent' });
      return {
        controls,
        gate: new FenceGate({
          host,
          losses: new Losses(),
          kept: null,
          listNodes: null,
          logger,
          onLoss() {},
          onClose() {},
        }),
      };
    }) as [Gated, Gated];
    const holdsAfterNotes = (): boolean => {
      for (const note of lost.controls.notes.take(false))
        other.controls.notes.receive({ nodeId: 1, pid: 1 }, note);
      other.gate.afterStep();
      return other.controls.holdsMarks;
    };
    other.controls.onRing([1]);
    expect(holdsAfterNotes()).toBe(true);
    let endWrite = (): void => {};
    lost.gate.beforeRing({
      isWriting: true,
      whenWritten: (run) => {
        endWrite = run;
      },
    });
    nodes.set(1, { presence: Presence.LIVE });
    expect(holdsAfterNotes()).toBe(true);
    endWrite();
    expect(holdsAfterNotes()).toBe(false);
  },
);

it('a fence command gets node and time, and confirms by its exit code', async () => {
  const fenceCommand = join(scratchDirectory(), 'fence me');
  const script = '#!/bin/sh\necho "$@" >"$0.args"\n[ "$1" = 3 ] || { echo no such plug >&2; exit 1; }\n';
  writeFileSync(fenceCommand, script, { mode: 0o755 });
  const confirm = confirmationOf({ reload: 'off', fencing: 'command', fenceCommand }) as ConfirmFenced;
  await confirm({ nodeId: 3, lostAtMs: 1_700_000_000_900 });
  expect(readFileSync(`${fenceCommand}.args`, 'utf8')).toBe('3 1700000000\n');
  await expect(confirm({ nodeId: 4, lostAtMs: 0 })).rejects.toThrow('no such plug');
});

it.each(['fencing = "command"', 'fenceCommand = "/bin/true"'])('%s alone is refused', (line) => {
  expect(() => parseConfig(`[cluster]\n${line}`, 'clusterd.toml')).toThrow('set both, or neither');
});

it.for([
  { isReturning: false, fencesBeforeStart: false, isDirty: false, unfenced: [] },
  { isReturning: false, fencesBeforeStart: false, isDirty: true, unfenced: [2] },
  { isReturning: false, fencesBeforeStart: true, isDirty: true, unfenced: [] },
  { isReturning: true, fencesBeforeStart: true, isDirty: false, unfenced: [2] },
])('a founder waits for the fencing of absent nodes: %o', async (row) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const { isReturning, fencesBeforeStart, isDirty, unfenced } = row;
  const member = { phase: 'founding', ring: { seq: 8 }, ringNodes: [1] };
  const replica = { controls: new ReplicaControls(), member, isReturning } as unknown as Replica;
  const nodes = { listNodes: async () => [1, 2], fencesBeforeStart };
  const fencing = new Fencing(null, nodes, null, pino({ level: 'silent' }));
  const gate = fencing.gateOf({ uuid: 'm', replica, wake() {}, hurryReload() {} });
  await Promise.all([gate.loseAbsentNodes(isDirty), vi.advanceTimersByTimeAsync(11_000)]);
  expect(gate.unfenced).toEqual(unfenced);
});
