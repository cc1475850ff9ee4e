import { POLL_MS, parseJson } from '@dmlog/base';
import type { RepairStatus } from '@dmlog/control/internal';
import * as z from 'zod';
import type { RuntimeRecord } from '../state/runtime-record.js';
import { LegRepair, type LegRepairInit } from './leg-repair.js';

const KeptLegs = z.array(z.string());

interface RepairsInit extends Omit<LegRepairInit, 'deviceNumber'> {
  readonly record: RuntimeRecord | null;
  /** Whether the daemon has any log of the mirror. */
  readonly exists: () => boolean;
  readonly onEnded: () => void;
}

/** The legs whose repair the previous daemon has not finished. */
export const keptLegsOf = (record: RuntimeRecord | null): string[] =>
  parseJson(KeptLegs, record?.read() ?? '') ?? [];

/** The repairs of one mirror's legs: those under way, and what the ended ones have counted. */
export class Repairs {
  readonly #init: RepairsInit;
  /** By device number, in the order of the last failures. */
  readonly #repairs = new Map<string, LegRepair>();
  /** Legs that have failed a read, and may not be complete now. */
  readonly #due: Set<string>;
  /** The legs in the runtime state. */
  #kept: string[];
  #timer: NodeJS.Timeout | null = null;

  constructor(init: RepairsInit) {
    this.#init = init;
    this.#kept = keptLegsOf(init.record);
    this.#due = new Set(this.#kept);
    this.#pollLater();
  }

  /** The numbers of the legs under repair. The last has failed a read most recently. */
  get legs(): string[] {
    return [...this.#repairs].flatMap(([number, { isRunning }]) => (isRunning ? number : []));
  }

  get status(): RepairStatus[] {
    return [...this.#repairs.values()].map(({ status }) => status);
  }

  of(deviceNumber: string): LegRepair {
    const repair = this.#repairs.get(deviceNumber) ?? new LegRepair({ ...this.#init, deviceNumber });
    this.#repairs.set(deviceNumber, repair);
    return repair;
  }

  /** A complete leg has failed a read. */
  begin(deviceNumber: string): void {
    const repair = this.of(deviceNumber);
    this.#repairs.delete(deviceNumber);
    this.#repairs.set(deviceNumber, repair);
    repair.begin();
    this.#keep();
  }

  /** A leg has failed a read, and may be resynced first. Its search begins when it is one of several complete legs. */
  beginLater(deviceNumber: string): void {
    this.#due.add(deviceNumber);
    this.#keep();
  }

  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    for (const repair of this.#repairs.values()) repair.close();
  }

  #pollLater(): void {
    this.#timer = setTimeout(() => this.#poll(), POLL_MS.progress).unref();
  }

  #poll(): void {
    const { isPaused, exists, live, record, onEnded } = this.#init;
    this.#pollLater();
    if (isPaused()) return;
    if (!exists()) {
      record?.write(null);
      return onEnded();
    }
    const complete = (this.#due.size > 0 && live()?.repairable?.completeLegs()) || [];
    if (complete.length > 1)
      for (const { deviceNumber } of complete) if (this.#due.delete(deviceNumber)) this.begin(deviceNumber);
    this.#keep();
  }

  /**
   * Saves the unfinished repairs for the next daemon (rule: a restart forgets nothing). A leg that is no longer first
   * would fail no further read.
   */
  #keep(): void {
    const { isPaused, record } = this.#init;
    if (this.#timer === null || isPaused()) return;
    const legs = [...new Set([...this.#due, ...this.legs])];
    if (legs.join() !== this.#kept.join()) record?.write(legs.length === 0 ? null : legs);
    this.#kept = legs;
  }
}
