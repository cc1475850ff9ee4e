import { setTimeout as sleep } from 'node:timers/promises';
import { type RecordedLegs, readImageRecord } from '@dmlog/log';
import { expect } from 'vitest';
import { disk, type Lab, legsEqual } from '../src/index.js';
import { lostWrites, type Writer } from './block-writer.js';
import { becomesHot, DIRECT_WRITES } from './direct-rig.js';
import { type Disks, DMLOGCTL, type Leg, Rig, SLOW } from './legs-rig.js';
import { between, seededRandom } from './seeded.js';

const LEGS = ['a', 'b', 'c'] as const;
const LEG = '4M';
/** What the mirror is doing when the power is cut. */
const MOMENTS = ['failing', 'going on', 'coming back', 'being replaced'] as const;
type Moment = (typeof MOMENTS)[number];
/** About as long as an exchange of tables and a copy take on a busy host. */
const CUT_MS_MAX = 1500;

const DECLARATION = `legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
regionSize = "64K"
waitSeconds = 0
${DIRECT_WRITES ? 'directWrites = true' : ''}
`;

/**
 * Boots of one machine with a declared mirror. In each boot a leg dies under verified writes, and the power is
 * cut. The next boot finds the disks under other names, and must read back every acknowledged write. In some
 * boots the log device dies too.
 */
export class DeadLegRounds {
  readonly #lab: Lab;
  readonly #random: () => number;
  readonly #writers: Writer[] = [];
  readonly #disks = {
    a: disk(LEG),
    b: disk(LEG),
    c: disk(LEG),
    log: disk('1M'),
    copy: disk(LEG),
    system: disk('4M'),
  };
  #turn: number;
  /** The `leg replace` that the last power cut interrupted. */
  #replacing: string | null = null;

  constructor(lab: Lab, seed: number) {
    this.#lab = lab;
    this.#random = seededRandom(seed);
    this.#turn = seed;
    this.#disks.a.randomize(seed);
  }

  get slowestMs(): number {
    return Math.max(...this.#writers.map(({ slowestMs }) => slowestMs));
  }

  /** One boot. Returns what happened, and what the log device says after the cut. */
  async next(): Promise<string> {
    const moment = MOMENTS[this.#turn++ % MOMENTS.length] as Moment;
    const rig = await this.#boot();
    const writer = await rig.write(this.#writers);
    const [log] = (await rig.singled.status()).logs;
    if (DIRECT_WRITES && log?.type === 'disk') await becomesHot(rig);
    const [first, second] = (await rig.look()).split(' ') as [Leg, Leg];
    // The first leg may die only if the other has all data.
    const victim = (await rig.isWhole()) && this.#random() < 0.5 ? first : second;
    const dying = this.#random() < 0.25 ? this.#shuffled([victim, 'log'] as const) : [victim];
    for (const name of dying) await rig.kill(name);
    if (moment !== 'failing') {
      await rig.becomes('m-missing');
      await writer.more(between(this.#random, 20, 200));
    }
    if (moment === 'coming back') await untilNextTable(rig, () => rig.heal(victim));
    if (moment === 'being replaced') await untilNextTable(rig, () => this.#replace(rig, victim));
    // The steps of an exchange lie close together at its beginning.
    await sleep(this.#random() ** 2 * CUT_MS_MAX);
    expect(writer.process.running, writer.process.output()).toBe(true);
    await rig.machine.powerCut();
    return `${dying.join(' and ')} of ${first} ${second}: ${moment}; on record: ${inWords(this.#record)}`;
  }

  /** A last boot, after which the legs must be equal. */
  async end(): Promise<void> {
    const rig = await this.#boot();
    await this.#compareLegs(rig);
    await rig.machine.powerCut();
  }

  get #record(): RecordedLegs | null {
    return readImageRecord(this.#disks.log.read(0, 512));
  }

  async #boot(): Promise<Rig> {
    const disks = Object.fromEntries(this.#shuffled(Object.entries(this.#disks))) as Disks;
    const rig = await Rig.boot(this.#lab, disks, [], { modules: DIRECT_WRITES ? ['dm-delay'] : [] });
    const note = (await rig.singled.status()).legNotes?.find(({ stamp }) => stamp === undefined);
    const known = (note ?? this.#record)?.devices ?? [];
    // Now and then one leg comes late, and a dead log device stays dead.
    const late = this.#random() < 0.3 ? this.#shuffled(known)[0] : undefined;
    await rig.plug(...this.#shuffled([...LEGS, 'log'] as const).filter((name) => name !== late?.name));
    if (note !== undefined && this.#random() < 0.4) await rig.kill('log');
    if (this.#writers.length === 0) await rig.declare(DECLARATION);
    const mayStart = late === undefined || known.some((leg) => leg !== late && leg.staleSince === null);
    const { code, stderr } = await rig.ctl('up m', false);
    expect(code, stderr).toBe(mayStart ? 0 : 75);
    if (mayStart) expect(lostWrites(await rig.readBack(), this.#writers)).toEqual([]);
    if (late !== undefined) await rig.plug(late.name as Leg);
    if (!mayStart) await rig.ctl('up m');
    await rig.becomes(/^[abc] [abc]/);
    if (this.#replacing !== null) await rig.ctl(this.#replacing);
    this.#replacing = null;
    if (!mayStart || this.#random() < 0.7) await this.#compareLegs(rig);
    return rig;
  }

  async #compareLegs(rig: Rig): Promise<void> {
    await rig.becomes('in sync');
    const [first, second] = (await rig.look()).split(' ') as [Leg, Leg];
    expect(lostWrites(this.#disks[first], this.#writers)).toEqual([]);
    expect(legsEqual(this.#disks[first], this.#disks[second])).toBe(true);
  }

  async #replace(rig: Rig, old: Leg): Promise<void> {
    const [left] = (await rig.look()).split(' ');
    const fresh = LEGS.find((leg) => leg !== left && leg !== old) as Leg;
    this.#disks[fresh].randomize(this.#turn);
    this.#replacing = `leg replace m /dev/mapper/${old} /dev/mapper/${fresh}`;
    await rig.machine.start(`${DMLOGCTL} ${this.#replacing}`);
  }

  #shuffled<T>(all: readonly T[]): T[] {
    const drawn = all.map((item) => ({ item, lot: this.#random() }));
    return drawn.sort((x, y) => x.lot - y.lot).map(({ item }) => item);
  }
}

/** Returns when `cause` has made somebody load another table. */
async function untilNextTable({ singled }: Rig, cause: () => Promise<void>): Promise<void> {
  const tables = () => singled.lines().filter(({ msg }) => msg === 'log created').length;
  const before = tables();
  await cause();
  await expect.poll(tables, { ...SLOW, interval: 20 }).toBeGreaterThan(before);
}

function inWords(record: RecordedLegs | null): string {
  const states = record?.devices.map(({ name, staleSince, isNew }, i) => {
    if (i >= record.inTable) return `${name} missing`;
    return `${name} ${isNew ? 'new' : staleSince === null ? 'complete' : 'stale'}`;
  });
  return states?.join(', ') ?? 'nothing';
}
