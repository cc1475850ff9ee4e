import { RegionState } from './kernel/region-hash.js';
import type { Machine } from './machine.js';
import type { PlotName } from './plot-names.js';
import type { Stage } from './stage.js';

/** What the faults do for a plot. */
export interface Hands {
  readonly mayLoseDaemon: (machine: Machine) => boolean;
  readonly mayDie: (machine: Machine) => boolean;
  readonly pause: (machine: Machine) => void;
  readonly unpause: (machine: Machine) => void;
  readonly killDaemon: (machine: Machine) => void;
  /** The files of its dead daemon are gone. */
  readonly loseState: (machine: Machine) => void;
  /** The machine dies, and stays off for now. */
  readonly crash: (machine: Machine) => Promise<void>;
}

/** Whether the next act may begin; `over`: it never will. */
type Moment = () => boolean | 'over';

/** After so many steps without its moment a plot is given up. */
const PATIENCE_STEPS = 6000;

/**
 * Faults that belong together, each of which waits for its moment. Chance alone puts them together in one run
 * of several hundred. A correct log survives them:
 *
 * - *Late writer*: a machine stands still with data on its way to both legs. The data gets there while
 *   another machine copies that very region. The first one was taken for dead; what it says when it is back
 *   has the region recovered again.
 * - *Memory lost*: the daemon of one machine dies and leaves what it knows. The others go on. One of them
 *   dies in the middle of a write, and the daemons of the rest die and leave nothing. What the first daemon
 *   finds is old: it may go on with that, and must not believe it.
 */
export class Plot {
  /** The one that knows what the others have forgotten, or will: nothing happens to its files. */
  keeper: Machine | null = null;
  readonly #world: Stage;
  readonly #hands: Hands;
  readonly #acts: AsyncGenerator<Moment, void, void>;
  #moment: Moment = () => true;
  #waited = 0;
  isOver = false;

  constructor(name: PlotName, world: Stage, hands: Hands) {
    this.#world = world;
    this.#hands = hands;
    this.#acts = name === 'late writer' ? this.#lateWriter() : this.#memoryLost();
  }

  /** To be asked once a step: whether the moment of the next act has come. */
  isDue(): boolean {
    const moment = this.#moment();
    if (moment === true) return true;
    if (moment === 'over' || ++this.#waited > PATIENCE_STEPS) this.isOver = true;
    return false;
  }

  async act(): Promise<void> {
    const { value, done } = await this.#acts.next();
    if (done === true) this.isOver = true;
    else this.#moment = value;
    this.#waited = 0;
  }

  async *#lateWriter(): AsyncGenerator<Moment, void, void> {
    const { machines, coverage } = this.#world;
    let writer: Machine | null = null;
    yield () => {
      writer = this.#allWell ? this.#oneThatWrites(machines) : null;
      return writer !== null;
    };
    const late = writer as unknown as Machine;
    const regions = writtenBy(late);
    this.#hands.pause(late);
    yield () => {
      if (!late.paused) return 'over';
      return machines.some((one) => one !== late && regions.includes(one.first.copying));
    };
    coverage.saw('late write met a recovery');
    late.first.landAll();
    this.#hands.unpause(late);
  }

  async *#memoryLost(): AsyncGenerator<Moment, void, void> {
    const { machines, random, coverage } = this.#world;
    yield () => this.#allWell;
    const keeper = random.pick(machines);
    if (!this.#hands.mayLoseDaemon(keeper)) return;
    const clean = this.#cleanFor(keeper);
    this.#hands.killDaemon(keeper);
    this.keeper = keeper;
    const others = machines.filter((one) => one !== keeper);
    let victim: Machine | null = null;
    yield () => {
      if (keeper.daemon !== null) return 'over';
      victim = this.#areWell(others) ? this.#oneThatWrites(others, clean) : null;
      return victim !== null && this.#hands.mayDie(victim);
    };
    await this.#hands.crash(victim as unknown as Machine);
    const rest = others.filter((one) => one !== victim);
    yield () => (keeper.daemon !== null ? 'over' : this.#areWell(rest));
    coverage.saw('all but one forgot what they knew');
    for (const one of rest) {
      this.#hands.killDaemon(one);
      this.#hands.loseState(one);
    }
    await keeper.startDaemon();
    if (random.chance(0.5)) yield () => this.#areWell([keeper]);
    for (const one of rest) await one.startDaemon();
  }

  get #allWell(): boolean {
    return this.#areWell(this.#world.machines);
  }

  #areWell(machines: readonly Machine[]): boolean {
    return machines.every((one) => !one.paused && !one.off && this.#world.checks.isOperational(one.first));
  }

  #cleanFor(machine: Machine): ReadonlySet<number> {
    const [replica] = this.#world.checks.replicasOf(machine.first);
    const regions = this.#world.parameters.hotRegions;
    const state = replica?.state ?? null;
    return new Set(
      regions.filter((region) => state !== null && region < state.regionCount && state.clean.get(region)),
    );
  }

  /** One with data on its way to both legs of a region; of one of `these`, if they are given. */
  #oneThatWrites(machines: readonly Machine[], these: ReadonlySet<number> | null = null): Machine | null {
    const writers = machines.filter(
      (one) => one.first.writesLegs && writtenBy(one).some((region) => these?.has(region) !== false),
    );
    return writers.length === 0 ? null : this.#world.random.pick(writers);
  }
}

/** Regions that the machine's kernel writes on both legs, or is about to. */
function writtenBy({ kernel }: Machine): number[] {
  return [...(kernel.live?.hash.regions.values() ?? [])]
    .filter(({ state, pending }) => state === RegionState.DIRTY && pending > 0)
    .map(({ key }) => key);
}
