import type { RepairStatus } from '../status/schema.js';
import { LegRepair, type LegRepairInit } from './leg-repair.js';

/** The repairs of one mirror's legs: those under way, and what the ended ones have counted. */
export class Repairs {
  readonly #init: Omit<LegRepairInit, 'deviceNumber'>;
  /** By device number, in the order of the last failures. */
  readonly #repairs = new Map<string, LegRepair>();

  constructor(init: Omit<LegRepairInit, 'deviceNumber'>) {
    this.#init = init;
  }

  /** The numbers of the legs under repair. The last has failed a read most recently. */
  get legs(): string[] {
    return [...this.#repairs].flatMap(([number, { isRunning }]) => (isRunning ? number : []));
  }

  get status(): RepairStatus[] {
    return [...this.#repairs.values()].map(({ status }) => status);
  }

  /** The leg has failed a read. */
  begin(deviceNumber: string): void {
    const repair = this.#repairs.get(deviceNumber) ?? new LegRepair({ ...this.#init, deviceNumber });
    this.#repairs.delete(deviceNumber);
    this.#repairs.set(deviceNumber, repair);
    repair.begin();
  }

  close(): void {
    for (const repair of this.#repairs.values()) repair.close();
  }
}
