import type { Device } from './device.js';
import { excuse } from './excuses.js';
import type { FenceParameters } from './fence-parameters.js';
import type { Machine } from './machine.js';
import type { Stage } from './stage.js';

/** A daemon's question whether a node is fenced. */
interface Question {
  readonly victim: Machine;
  /** The victim's boot when the question was asked. */
  readonly bootId: string;
  readonly answer: (error: Error | null) => void;
  atStep: number;
}

const FAILED = new Error('the fence device failed');

/**
 * Cuts the power of nodes that a daemon asks about. It acts late, answers late, and fails. It confirms only
 * that the kernel which ran at the question is gone.
 */
export class FenceDevice {
  readonly #world: Stage;
  readonly #cutPower: (machine: Machine) => Promise<void>;
  #parameters: FenceParameters;
  #questions: Question[] = [];
  #step = 0;

  constructor(world: Stage, parameters: FenceParameters, cutPower: (machine: Machine) => Promise<void>) {
    this.#world = world;
    this.#parameters = parameters;
    this.#cutPower = cutPower;
  }

  ask(nodeId: number, answer: Question['answer']): void {
    const victim = this.#world.machines.find((one) => one.nodeId === nodeId) as Machine;
    this.#questions.push({ victim, bootId: victim.bootId, answer, atStep: this.#later() });
  }

  /** The faults have ended: no machine that runs is fenced any more. */
  end(): void {
    this.#parameters = { delayStepsMax: 1, failChance: 1 };
  }

  async step(): Promise<void> {
    const { random, coverage } = this.#world;
    this.#step++;
    const due = this.#questions.find(({ atStep }) => atStep <= this.#step);
    if (due === undefined) return;
    const { victim, bootId } = due;
    const isGone = victim.off || victim.bootId !== bootId;
    if (!isGone && !random.chance(this.#parameters.failChance) && this.#othersGoOn(victim)) {
      this.#world.tell(`*** node ${victim.nodeId}: the machine is fenced`);
      coverage.saw('machine fenced');
      due.atStep = this.#later();
      return this.#cutPower(victim);
    }
    if (!isGone) coverage.saw('fencing failed');
    this.#questions = this.#questions.filter((one) => one !== due);
    due.answer(isGone ? null : FAILED);
  }

  #later(): number {
    return this.#step + this.#world.random.below(this.#parameters.delayStepsMax);
  }

  /** The victim is not the last member that knows a log. What it has written late does not spare it. */
  #othersGoOn(victim: Machine): boolean {
    return this.#world.volumes.every(({ devices, checks, disk }) => {
      const { outcasts } = checks;
      const goesOn = (one: Device): boolean =>
        one.machine !== victim && checks.isOperational(one) && outcasts?.isBehind(one) === false;
      return (
        outcasts === null ||
        devices.some(goesOn) ||
        !excuse(disk === null ? 'last-core-member' : 'last-disk-member')
      );
    });
  }
}
