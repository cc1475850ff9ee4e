import { afterAll, beforeAll, describe, expect, it, onTestFailed } from 'vitest';
import { PATIENT_TOKEN_MS } from '../src/cluster.js';
import type { Clusterd } from '../src/clusterd.js';
import { fioLoop, fioResult } from '../src/fio.js';
import { bootCluster, type Cluster, type GuestProcess, legsEqual } from '../src/index.js';
import { type Installed, installReleased, RELEASES } from '../src/released.js';
import { duringAbsence } from './absence.js';
import { interleaved, type Writer } from './block-writer.js';
import { diskAndCore, ended, KERNEL_COMPLAINTS, Rig, type SharedMirror, WAIT } from './cluster-rig.js';
import { between, seededRandom } from './seeded.js';
import { Succession } from './succession.js';
import { useLab } from './support.js';

/**
 * clusterd ends at any instant, on one machine or on both, and is started again or replaced by another
 * process. The logs are found as they were, and nothing is resynced.
 */
const lab = useLab();

/** 50 in a full run. */
const KILLS = Number(process.env['DMLOG_RESTART_KILLS'] ?? 2);
/** On one machine, then on both at once, unless a longest wait is asked for; 100 in a full run. */
const HAND_OVERS = Number(process.env['DMLOG_HAND_OVERS'] ?? 2);
/**
 * The longest that a write may take. By default it shows that the kernel repeated nothing, which it does
 * after 15 s. On an idle machine use 250 to check the promise, which holds if the daemons of a cluster hand
 * over one after the other.
 */
const WAIT_MS_MAX = Number(process.env['DMLOG_HAND_OVER_MS_MAX'] ?? 14_000);
const AT_ONCE = process.env['DMLOG_HAND_OVER_MS_MAX'] === undefined;
/**
 * How long after the daemons serve all may write again, on an idle machine: 3000. How long node takes to
 * start is the emulated processor's.
 */
const RESUME_MS_MAX = Number(process.env['DMLOG_RESTART_RESUME_MS_MAX'] ?? Number.POSITIVE_INFINITY);
const SEED = Number(process.env['DMLOG_RESTART_SEED'] ?? Date.now() % 2 ** 32) >>> 0;

/** Which node is upgraded first. The seed chooses one order; a full run has both. */
const ORDERS = [
  [1, 2],
  [2, 1],
];
const UPGRADES = RELEASES.flatMap((release) =>
  ORDERS.filter((_, i) => HAND_OVERS > 2 || i === SEED % 2).map((order) => ({ release, order })),
);

const REGION_SECTORS = 32;
const REGIONS = 256;
const LEG = '4M';
const BOTH = [1, 2] as const;

/** A kill comes so long after every load has written again. */
const KILL_AFTER_MS_MAX = 500;

/**
 * If the daemons of both nodes died, and one is back so much later than the other, the other one believes in
 * nothing any more (docs/internals/cluster-protocol.md, "A restart forgets nothing": after 10 s). Node may
 * take that long to start on a busy machine. The test then checks only that all is in sync again.
 */
const REUNION_MS_MAX = 9_000;

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

describe(`clusterd on two machines is killed ${KILLS} times and succeeded ${HAND_OVERS} times (DMLOG_RESTART_SEED=${SEED})`, () => {
  const { disks, mirrors } = diskAndCore(LEG, { regionSectors: REGION_SECTORS, regions: REGIONS });
  let cluster: Cluster;
  let rig: Rig;
  /** What each daemon has said, the dead ones too. */
  const said: string[] = [];

  beforeAll(async () => {
    for (const [seed, leg] of [disks.disk0, disks.disk1, disks.core0, disks.core1].entries())
      leg.randomize(seed + 1);
    cluster = await bootCluster(lab(), { machines: 2, disks, tokenMs: PATIENT_TOKEN_MS });
    rig = await Rig.start(cluster);
  });
  afterAll(() => cluster?.powerCut());

  const forEach = (work: (mirror: SharedMirror, id: number) => Promise<void>) =>
    Promise.all(mirrors.flatMap((mirror) => BOTH.map((id) => work(mirror, id))));
  const recovered = () => Promise.all(mirrors.map((mirror) => rig.recovered(BOTH, mirror)));

  /** Daemons that came back too far apart. They make no log again, but reload tables. */
  const apart = new Set<Clusterd>();
  const keepWhatWasSaid = (id: number) => {
    const daemon = rig.daemon(id);
    if (!apart.has(daemon)) said.push(...daemon.lines().map(({ msg }) => String(msg)));
  };

  /** How far apart the two daemons came to a log's group, at most. */
  function apartMs(): number {
    const joined = BOTH.map((id) =>
      rig
        .daemon(id)
        .lines()
        .filter(({ msg }) => msg === 'group joined'),
    );
    const gaps = mirrors.map(({ uuid }) => {
      const [one, two] = joined.map((lines) =>
        Date.parse(String(lines.find((line) => line['uuid'] === uuid)?.['time'])),
      ) as [number, number];
      return Math.abs(one - two);
    });
    return Math.max(...gaps);
  }

  /** All tables were reloaded, and everything is in sync again. */
  async function allIsBelievedAgain(): Promise<void> {
    for (const id of BOTH) apart.add(rig.daemon(id));
    const views = () =>
      Promise.all(
        mirrors.flatMap((mirror) =>
          BOTH.map(async (id) => {
            const status = await rig.status(id, mirror);
            const { inSyncCount } = await rig.machine(id).dmStatus(mirror.name);
            return [status?.needReload.length, status?.staleCount, inSyncCount];
          }),
        ),
      );
    await expect
      .poll(views, { timeout: 300_000, interval: 500 })
      .toEqual(mirrors.flatMap(() => BOTH.map(() => [0, 0, REGIONS])));
  }

  /**
   * Ends the daemons of these nodes, in an orderly way every other time, and starts others at once. Returns
   * when all of them serve.
   */
  function restart(ids: readonly number[], signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<number> {
    // The requests of the other node wait for the absent daemon, too.
    return duringAbsence(
      BOTH.map((id) => rig.machine(id)),
      async () => {
        for (const id of ids) {
          await rig.daemon(id).stop(signal);
          keepWhatWasSaid(id);
        }
        await Promise.all(ids.map((id) => rig.startDaemon(id)));
        return performance.now();
      },
    );
  }

  /** Every node writes every second block of the first half of both mirrors. */
  async function writeAll(): Promise<Writer[]> {
    const writers: Writer[] = [];
    await forEach(async (mirror, id) => {
      writers.push(await rig.write(id, mirror, interleaved(mirror.blocks / 2, 2, id)));
    });
    return writers;
  }

  /**
   * fio of every node writes a quarter of its own in the second half of both mirrors, and reads it back,
   * again and again.
   */
  async function fioAll(): Promise<GuestProcess[]> {
    const fios: GuestProcess[] = [];
    await forEach(async ({ name, device, regions, regionBytes }, id) => {
      const size = (regions * regionBytes) / 4;
      const job = { device, pattern: 'randwrite', offset: (1 + id) * size, size, seed: id } as const;
      const loop = fioLoop(name, { ...job, ioBytes: 256 << 10, depth: 4, verify: true });
      fios.push(await rig.machine(id).start(`sh -c '${loop}'`));
    });
    return fios;
  }
  const allMore = (writers: readonly Writer[], count: number) =>
    Promise.all(writers.map((writer) => writer.more(count)));

  /**
   * Nothing was forgotten: no table has to be reloaded, and all is in sync, as daemons and kernels see it.
   */
  async function nothingIsForgotten(about: string): Promise<void> {
    for (const mirror of mirrors) {
      const { needReload, staleCount, givenUpCount } = await rig.joined(BOTH, mirror);
      const doubts = { needReload, staleCount, givenUpCount };
      expect(doubts, about).toEqual({ needReload: [], staleCount: 0, givenUpCount: 0 });
      for (const id of BOTH) {
        const { inSyncCount, legHealth } = await rig.machine(id).dmStatus(mirror.name);
        expect({ inSyncCount, legHealth }, about).toEqual({ inSyncCount: REGIONS, legHealth: 'AA' });
      }
    }
  }

  const CHOICES: (readonly number[])[] = [[1], [2], BOTH, [2, 1]];
  const SUCCEEDED = AT_ONCE ? CHOICES : CHOICES.slice(0, 2);

  it('under verified writes: I/O goes on, no log is made anew, no table reloaded, no region recovered', async () => {
    onTestFailed(() => console.log(rig.story()));
    const random = seededRandom(SEED);
    await forEach((mirror, id) => mirror.create(rig.machine(id)));
    for (const mirror of mirrors) await rig.settled(BOTH, mirror);
    expect(await recovered()).toEqual(mirrors.map(() => REGIONS));
    // From here on whatever is made is made because a daemon forgot it.
    for (const id of BOTH) {
      await restart([id]);
      // A daemon serves before it has joined. Another kill now would leave the group without a member.
      await nothingIsForgotten(`node ${id} was restarted while idle`);
    }
    said.length = 0;

    let writers = await writeAll();
    const fios = await fioAll();
    await allMore(writers, 1);
    const resumedMs: number[] = [];
    for (let i = 0; i < KILLS; i++) {
      await sleep(between(random, 0, KILL_AFTER_MS_MAX));
      const ids = CHOICES[i % CHOICES.length] as readonly number[];
      const servingAt = await restart(ids, i % 2 === 1 ? 'SIGTERM' : 'SIGKILL');
      await allMore(writers, 1);
      resumedMs.push(Math.round(performance.now() - servingAt));
      if (ids.length > 1 && apartMs() > REUNION_MS_MAX) {
        console.log(`end ${i}: the daemons came back ${apartMs()} ms apart, which is longer than they wait`);
        await allIsBelievedAgain();
      } else await nothingIsForgotten(`end ${i}`);
    }
    await Promise.all(writers.map((writer) => writer.end()));
    await Promise.all(BOTH.map((id) => rig.machine(id).run('touch /run/tmp/enough')));
    await Promise.all(fios.map(ended));
    expect(fios.map((fio) => fioResult(fio.output()).error)).toEqual(fios.map(() => 0));
    console.log(
      `fio passed ${fios.map((fio) => fio.output().split('passed').length - 1).join(', ')} times; all write again ${resumedMs.join(', ')} ms after the daemons serve; slowest writes ${writers.map(({ slowestMs }) => slowestMs).join(', ')} ms`,
    );
    expect(Math.max(0, ...resumedMs)).toBeLessThan(RESUME_MS_MAX);

    writers = await writeAll();
    await allMore(writers, 1);
    const successions = new Map<number, Succession>(
      BOTH.map((id) => [id, new Succession(rig.machine(id), rig.daemon(id))]),
    );
    for (let i = 0; i < HAND_OVERS; i++) {
      await sleep(between(random, 0, KILL_AFTER_MS_MAX));
      const ids = new Set(SUCCEEDED[(i + 1) % SUCCEEDED.length] as readonly number[]);
      await Promise.all([...ids].map((id) => successions.get(id)?.next()));
      await allMore(writers, 1);
      await nothingIsForgotten(`hand-over ${i}`);
    }
    await Promise.all(writers.map((writer) => writer.end()));
    const gapsMs = [...successions.values()].flatMap((succession) => succession.gapsMs);
    const slowestMs = writers.map((writer) => writer.slowestMs);
    const joinsMs = [...successions.values()].flatMap((succession) => succession.joinsMs);
    console.log(
      `between two daemons ${gapsMs.join(', ')} ms, of which ${[...successions.values()].flatMap(({ parts }) => parts).join(', ')}; joins ${joinsMs.join(', ')} ms; slowest writes ${slowestMs.join(', ')} ms`,
    );
    expect(Math.max(...slowestMs)).toBeLessThan(WAIT_MS_MAX);
    for (const id of BOTH) keepWhatWasSaid(id);
    expect(said.filter((msg) => /^log created|reload/.test(msg))).toEqual([]);
    for (const mirror of mirrors) {
      await rig.settled(BOTH, mirror);
      await rig.agree(BOTH, mirror);
    }
    for (const regions of await recovered()) {
      if (apart.size === 0) expect(regions).toBe(REGIONS);
      else expect(regions).toBeGreaterThanOrEqual(REGIONS);
    }
    for (const id of BOTH) {
      expect(await rig.machine(id).dmesg()).not.toMatch(KERNEL_COMPLAINTS);
    }
    for (const mirror of mirrors) {
      expect(legsEqual(mirror.disks.leg0, mirror.disks.leg1)).toBe(true);
      expect(rig.lostWrites(mirror)).toEqual([]);
    }
    await forEach(async (mirror, id) => {
      await rig.machine(id).dmRemove(mirror.name);
    });
    // Nothing is left to be found.
    for (const id of BOTH) {
      const state = async () => (await rig.machine(id).run('ls /run/dmlog/state')).stdout.trim();
      await expect.poll(state, WAIT).toBe('last-seq');
    }
  }, 1_800_000);

  it.each(UPGRADES)(
    '$release and today’s clusterd serve one mirror: nodes $order are upgraded in this order, under verified writes',
    async ({ release, order }) => {
      onTestFailed(() => console.log(rig.story()));
      const installed = new Map<number, Installed>();
      for (const id of BOTH) {
        // The one that answers now has taken another's place.
        const { pid } = await rig.daemon(id).status();
        await rig.machine(id).run(`kill ${pid} && tail --pid=${pid} --follow /dev/null`);
        const program = await installReleased(rig.machine(id), 'clusterd', release);
        installed.set(id, program);
        await rig.startDaemon(id, program.path);
      }
      await forEach((mirror, id) => mirror.create(rig.machine(id)));
      for (const mirror of mirrors) await rig.settled(BOTH, mirror);
      const before = await recovered();
      const writers = await writeAll();
      await allMore(writers, 1);
      for (const id of order) {
        await installed.get(id)?.upgrade();
        await new Succession(rig.machine(id), rig.daemon(id)).next();
        await allMore(writers, 2);
        await nothingIsForgotten(`node ${id} was upgraded`);
      }
      await Promise.all(writers.map((writer) => writer.end()));
      for (const mirror of mirrors) {
        await rig.settled(BOTH, mirror);
        await rig.agree(BOTH, mirror);
        expect(legsEqual(mirror.disks.leg0, mirror.disks.leg1)).toBe(true);
        expect(rig.lostWrites(mirror)).toEqual([]);
      }
      expect(await recovered()).toEqual(before);
      for (const id of BOTH) expect(await rig.machine(id).dmesg()).not.toMatch(KERNEL_COMPLAINTS);
      await forEach((mirror, id) => rig.machine(id).dmRemove(mirror.name));
    },
    900_000,
  );
});
