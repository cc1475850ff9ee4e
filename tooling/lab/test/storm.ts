import { expect } from 'vitest';
import { guestProgram } from '../src/guest-program.js';
import { disk, type Lab, legsEqual, type Needs } from '../src/index.js';
import { programPath } from '../src/programs.js';
import { startSingled } from '../src/singled.js';
import { BLOCK_BYTES, interleaved, lostWrites, Writer } from './block-writer.js';
import { type Disks, type Leg, Rig, SLOW } from './legs-rig.js';
import { between, seededRandom } from './seeded.js';
import { Succession } from './succession.js';

export const STORM_SEED = Number(process.env['DMLOG_STORM_SEED'] ?? Date.now() % 2 ** 32) >>> 0;
/** Rounds begin until so much time has passed; there is always one. */
export const STORM_MS = Number(process.env['DMLOG_STORM_MINUTES'] ?? 0) * 60_000;

const LEG_BYTES = 8 << 20;
const WRITERS = 4;
/** Regions turn clean, and are marked again, all the time. */
const ARGS = ['--log-level', 'info', '--lazy-clear-ms', '100'];
const DMLOGCTL = `node ${programPath('dmlogctl')}`;
const FSYNCS = `perl -MIO::Handle -e 'open my $m, "+<", "/dev/mapper/m" or die; for (1 .. 1e7) { $m->sync or die "fsync: $!"; select undef, undef, undef, 0.05 }'`;

const READS = `sh -c 'while dd if=/dev/mapper/m of=/dev/null bs=64k count=16 iflag=direct status=none; do sleep 0.2; done'`;
const UNTIL_DIRECT = "until dmsetup table m-dmlog-reads | grep -q ' mirror '; do sleep 0.2; done";
const UNTIL_HOT = 'until dmsetup deps -o devname m-dmlog-routes | grep -q reads; do sleep 0.3; done';

export const FAULTS = ['kill', 'handOver', 'reload', 'suspend', 'loseLeg'] as const;

export interface StormInit extends Needs {
  readonly processors: number;
  /** Disks with sectors of 4,096 bytes. */
  readonly large?: readonly (keyof Disks)[];
  readonly faults: readonly (typeof FAULTS)[number][];
  /** The mirror has direct reads and writes, and is read all the time. Each fault waits until an extent is hot. */
  readonly isDirect?: boolean;
}

/**
 * Writers on every processor share all regions, with fsyncs among them, while the faults come in random
 * order. No write fails or is lost, and the legs are equal afterwards.
 */
export async function storm(lab: Lab, { large = [], faults, isDirect, ...needs }: StormInit): Promise<void> {
  const made = (name: keyof Disks) => disk(LEG_BYTES, { sectorBytes: large.includes(name) ? 4096 : 512 });
  const disks = { a: made('a'), b: made('b'), c: made('c'), log: made('log') };
  disks.a.randomize(1);
  const rig = await Rig.boot(lab, disks, ['a', 'b'], { ...needs, modules: ['dm-delay'] }, ARGS);
  const { machine } = rig;
  const [processors, build] = (await machine.run('nproc; uname -v')).stdout.split('\n');
  expect([Number(processors), build?.includes('PREEMPT_RT')]).toEqual([
    needs.processors,
    needs.realTime === true,
  ]);
  await machine.run(
    `${DMLOGCTL} mirror create m --leg /dev/mapper/a /dev/mapper/b --log ${machine.device('log')} --region-size 64K ${isDirect ? '--direct-writes' : ''}`,
  );
  const random = seededRandom(STORM_SEED);
  const program = await guestProgram('block-writer');
  const writers: Writer[] = [];
  const untilMs = performance.now() + STORM_MS;
  const strike = new Strikes(rig);
  let rounds = 0;
  do {
    const first = 1 + Math.max(0, ...writers.map(({ reached }) => reached));
    const writing = await Promise.all(
      Array.from({ length: WRITERS }, (_, i) => {
        // The first goes through the regions in sequence, and is marked ahead.
        const share = interleaved(LEG_BYTES / BLOCK_BYTES, WRITERS, i + 1, i === 0 ? 3 : 29 + 8 * i);
        const init = { mirror: 'm', device: '/dev/mapper/m', nodeId: i + 1, first, share, writes: 0 };
        return Writer.start(machine, `taskset -c ${i % needs.processors} ${program}`, init);
      }),
    );
    writers.push(...writing);
    const others = await Promise.all([FSYNCS, ...(isDirect ? [READS] : [])].map((job) => machine.start(job)));
    const goOn = () => Promise.all(writing.map((writer) => writer.more(between(random, 10, 100))));
    await goOn();
    for (const left = [...faults]; left.length > 0; await goOn())
      for (const fault of left.splice(between(random, 0, left.length), 1)) {
        if (isDirect) await machine.run(UNTIL_HOT, { timeoutMs: SLOW.timeout });
        await strike[fault](goOn);
      }
    await Promise.all(writing.map((writer) => writer.end()));
    for (const other of others) {
      expect(other.running, other.output()).toBe(true);
      other.kill();
    }
    await rig.becomes(/^[ab] [ab] in sync/);
    if (isDirect) await rig.machine.run(UNTIL_DIRECT, { timeoutMs: SLOW.timeout });
    expect(lostWrites(disks.a, writers)).toEqual([]);
    expect(legsEqual(disks.a, disks.b)).toBe(true);
    rounds++;
  } while (performance.now() < untilMs);
  expect(await machine.dmesg()).not.toMatch(/BUG:|WARNING:/);
  await machine.powerCut();
  const writes = writers.reduce((sum, { count }) => sum + count, 0);
  const slowestMs = Math.max(...writers.map((writer) => writer.slowestMs));
  console.log(
    `${rounds * faults.length} faults under ${writes} writes; the slowest write took ${slowestMs} ms`,
  );
}

class Strikes {
  readonly #rig: Rig;
  #daemons: Succession;
  #victim: Leg = STORM_SEED % 2 === 0 ? 'a' : 'b';

  constructor(rig: Rig) {
    this.#rig = rig;
    this.#daemons = new Succession(rig.machine, rig.singled);
  }

  async kill(): Promise<void> {
    const rig = this.#rig;
    const { pid } = this.#daemons;
    await rig.machine.run(`kill -KILL ${pid}; tail --pid=${pid} --sleep-interval=0.02 --follow /dev/null`);
    rig.singled = await startSingled(rig.machine, { args: ARGS });
    this.#daemons = new Succession(rig.machine, rig.singled);
  }

  handOver = () => this.#daemons.next();
  reload = () => this.#rig.machine.run(`${DMLOGCTL} refresh m`);
  suspend = () => this.#rig.machine.run('dmsetup suspend m && dmsetup resume m');

  /** The legs take turns: the daemon waits long for a leg that has failed twice. */
  async loseLeg(goOn: () => Promise<unknown>): Promise<void> {
    const rig = this.#rig;
    const victim = this.#victim;
    this.#victim = victim === 'a' ? 'b' : 'a';
    await expect.poll(() => rig.isWhole(), { timeout: 120_000, interval: 300 }).toBe(true);
    await rig.kill(victim);
    await rig.becomes(`${this.#victim} m-missing`);
    await goOn();
    await rig.heal(victim);
    await rig.becomes(`${this.#victim} ${victim}`);
  }
}
