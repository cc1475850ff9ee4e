import { setTimeout as sleep } from 'node:timers/promises';
import { type RecordedLegs, readImageRecord } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import { expect } from 'vitest';
import { disk, type Lab, legsEqual } from '../src/index.js';
import { dirtyRegions, readImageState } from '../src/region-map.js';
import { lostWrites, type Writer } from './block-writer.js';
import { becomesHot, DIRECT_WRITES } from './direct-rig.js';
import { type Disks, DMLOGCTL, type Leg, Rig, SLOW } from './legs-rig.js';
import { between, seededRandom, shuffled } from './seeded.js';

const LEGS = ['a', 'b', 'c'] as const;
const LEG = '4M';
const REGION_SECTORS = 128;
/**
 * What the mirror is doing when the power is cut. `whole`: no leg has died, so the next boot resyncs two complete legs.
 * `resyncing`: a leg has died in that resync.
 */
const MOMENTS = [
  'whole',
  'resyncing',
  'whole',
  'failing',
  'going on',
  'coming back',
  'being replaced',
] as const;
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
 * Boots of one machine with a declared mirror. In most boots a leg dies under verified writes and fsyncs, and in some
 * the log device too. Then the power is cut. The next boot finds the disks under other names, and must read back
 * every acknowledged write. If both legs are complete, each has got a bad sector in a dirty region by then.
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
  /** The legs that have got a bad sector in this boot. */
  #spoilt: Leg[] = [];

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
    const rig = await this.#boot(moment);
    const writer = await rig.write(this.#writers);
    const fsyncs = this.#random() < 0.7 ? await rig.startFsyncs() : null;
    const [log] = (await rig.singled.status()).logs;
    if (DIRECT_WRITES && log?.type === 'disk') await becomesHot(rig);
    const [first, second] = (await rig.look()).split(' ') as [Leg, Leg];
    // The first leg may die only if the other has all data.
    const victim = (await rig.isWhole()) && this.#random() < 0.5 ? first : second;
    const victims = this.#random() < 0.25 ? shuffled(this.#random, [victim, 'log'] as const) : [victim];
    const dying = moment === 'whole' ? [] : victims;
    const wasInSync = (await rig.look()).endsWith('in sync');
    for (const name of dying) await rig.kill(name);
    if (moment !== 'whole' && moment !== 'failing') {
      await rig.becomes('m-missing');
      await writer.more(between(this.#random, 20, 200));
    }
    if (moment === 'coming back') await untilNextTable(rig, () => rig.heal(victim));
    if (moment === 'being replaced') await untilNextTable(rig, () => this.#replace(rig, victim));
    // The steps of an exchange lie close together at its beginning.
    await sleep(this.#random() ** 2 * CUT_MS_MAX);
    expect(writer.process.running, writer.process.output()).toBe(true);
    expect(fsyncs?.running, fsyncs?.output()).not.toBe(false);
    await rig.machine.powerCut();
    const state = `${first} ${second}${wasInSync ? '' : ' in a resync'}${this.#spoilt.length > 0 ? ' after bad sectors' : ''}`;
    return `${dying.join(' and ') || 'none'} of ${state}: ${moment}; on record: ${inWords(this.#record)}`;
  }

  /** A last boot, after which the legs must be equal. */
  async end(): Promise<void> {
    const rig = await this.#boot('whole');
    await this.#compareLegs(rig);
    await rig.machine.powerCut();
  }

  get #record(): RecordedLegs | null {
    return readImageRecord(this.#disks.log.read(0, 512));
  }

  async #boot(moment: Moment): Promise<Rig> {
    const disks = Object.fromEntries(shuffled(this.#random, Object.entries(this.#disks))) as Disks;
    const rig = await Rig.boot(this.#lab, disks, [], {
      modules: ['dm-dust', ...(DIRECT_WRITES ? ['dm-delay'] : [])],
    });
    const note = (await rig.singled.status()).legNotes?.find(({ stamp }) => stamp === undefined);
    const known = (note ?? this.#record)?.devices ?? [];
    // Now and then one leg comes late, and a dead log device stays dead.
    const late =
      moment !== 'resyncing' && this.#random() < 0.3 ? shuffled(this.#random, known)[0] : undefined;
    await rig.plug(
      ...shuffled(this.#random, [...LEGS, 'log'] as const).filter((name) => name !== late?.name),
    );
    if (note !== undefined && this.#random() < 0.4) await rig.kill('log');
    if (this.#writers.length === 0) await rig.declare(DECLARATION);
    const areComplete = note === undefined && known.length === 2 && known.every(isComplete);
    const mayResync = areComplete && late === undefined && this.#replacing === null;
    // A bad sector of the last leg would be lost by right.
    this.#spoilt = mayResync && moment !== 'resyncing' ? await this.#spoil(rig, known) : [];
    const isSlow = mayResync && moment === 'resyncing';
    if (isSlow) await rig.singled.set({ resyncRateMax: 1 });
    const mayStart = late === undefined || known.some((leg) => leg !== late && leg.staleSince === null);
    const { code, stderr } = await rig.ctl('up m', false);
    expect(code, stderr).toBe(mayStart ? 0 : 75);
    if (mayStart) expect(lostWrites(await rig.readBack(), this.#writers)).toEqual([]);
    if (late !== undefined) await rig.plug(late.name as Leg);
    if (!mayStart) await rig.ctl('up m');
    await rig.becomes(/^[abc] [abc]/);
    if (this.#replacing !== null) await rig.ctl(this.#replacing);
    this.#replacing = null;
    const mustCompare = !mayStart || moment === 'whole' || this.#spoilt.length > 0;
    if (!isSlow && (mustCompare || this.#random() < 0.7)) await this.#compareLegs(rig);
    return rig;
  }

  /** Gives each leg a bad sector in another dirty region, which the resync has to rewrite. Returns those legs. */
  async #spoil(rig: Rig, legs: RecordedLegs['devices']): Promise<Leg[]> {
    const regions = shuffled(this.#random, dirtyRegions(readImageState(this.#disks.log)));
    const names = legs.slice(0, regions.length).map(({ name }) => name as Leg);
    for (const [i, name] of names.entries())
      await rig.spoil(
        name,
        (regions[i] as number) * REGION_SECTORS + between(this.#random, 0, REGION_SECTORS),
      );
    return names;
  }

  async #compareLegs(rig: Rig): Promise<void> {
    await rig.becomes('in sync');
    const [first, second] = (await rig.look()).split(' ') as [Leg, Leg];
    expect(lostWrites(this.#disks[first], this.#writers)).toEqual([]);
    expect(legsEqual(this.#disks[first], this.#disks[second])).toBe(true);
    for (const leg of this.#spoilt) {
      expect(await rig.canRead(leg), `the bad sector of ${leg}`).toBe(true);
      // dm-dust splits a write into sectors, so a power cut would tear the block.
      await rig.heal(leg);
    }
  }

  async #replace(rig: Rig, old: Leg): Promise<void> {
    const [left] = (await rig.look()).split(' ');
    const fresh = LEGS.find((leg) => leg !== left && leg !== old) as Leg;
    this.#disks[fresh].randomize(this.#turn);
    this.#replacing = `leg replace m /dev/mapper/${old} /dev/mapper/${fresh}`;
    await rig.machine.start(`${DMLOGCTL} ${this.#replacing}`);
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
