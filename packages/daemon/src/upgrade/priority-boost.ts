import os from 'node:os';

/**
 * Raises the priority of the serving thread during a hand-over, while no daemon reads requests. On a busy
 * machine most of that gap is spent waiting for a processor. The priority is temporary: a daemon that polls
 * for requests would take processor time from the writers.
 *
 * Needs CAP_SYS_NICE or LimitNICE=; without them everything takes a little longer.
 */
export class PriorityBoost {
  readonly #system: Pick<typeof os, 'getPriority' | 'setPriority'>;
  #before: number | null = null;

  constructor(system: Pick<typeof os, 'getPriority' | 'setPriority'> = os) {
    this.#system = system;
  }

  begin(): void {
    if (this.#before !== null) return;
    try {
      const before = this.#system.getPriority();
      this.#system.setPriority(os.constants.priority.PRIORITY_HIGHEST);
      this.#before = before;
    } catch {
      // The process lacks the right to raise its priority.
    }
  }

  end(): void {
    if (this.#before === null) return;
    this.#system.setPriority(this.#before);
    this.#before = null;
  }
}
