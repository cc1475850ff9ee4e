import { parseJson } from '@dmlog/base';
import { canRead, type LegPlace } from '@dmlog/block-device/internal';
import type { RepairStatus } from '@dmlog/control/internal';
import * as z from 'zod';
import type { Served } from '../requests/served.js';
import type { RuntimeRecord } from '../state/runtime-record.js';
import { LegRepair, type LegRepairInit } from './leg-repair.js';

const KeptLegs = z.array(z.string());

/** The repairs of one mirror's legs: those under way, and what the ended ones have counted. */
export class Repairs {
  readonly #init: Omit<LegRepairInit, 'deviceNumber'>;
  /** By device number, in the order of the last failures. */
  readonly #repairs = new Map<string, LegRepair>();

  /** Legs that have failed a read, and may not be complete now. */
  readonly #due = new Set<string>();
  readonly #record: RuntimeRecord | null;
  /** The legs in that record. Null: it is not read yet, as the previous daemon may still write it. */
  #kept: string[] | null = null;

  constructor(init: Omit<LegRepairInit, 'deviceNumber'>, record: RuntimeRecord | null) {
    this.#init = init;
    this.#record = record;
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

  /** Collects the legs that have failed a read through this table of the mirror. */
  collectUnread({ reads }: Served): void {
    for (const leg of reads?.takeUnreadLegs() ?? []) this.#due.add(leg);
  }

  /** See {@link beginDue}. A leg that was only out of reach is not worth a search. Never rejects. */
  async beginLater({ device, offsetSectors }: { device: string; offsetSectors: number }): Promise<void> {
    if (await canRead(device, offsetSectors).catch(() => false)) this.#due.add(device);
  }

  /**
   * A leg that failed a read is resynced first. Its search begins when it is one of several `complete` legs
   * again.
   */
  beginDue(complete: readonly LegPlace[]): void {
    if (complete.length < 2) return;
    for (const { deviceNumber } of complete) if (this.#due.delete(deviceNumber)) this.begin(deviceNumber);
  }

  /**
   * Takes over the previous daemon's unfinished repairs, and saves this daemon's for the next (rule: a restart
   * forgets nothing). A leg that is no longer first would fail no further read. Call it only while serving.
   */
  keep(): void {
    if (this.#kept === null) {
      this.#kept = parseJson(KeptLegs, this.#record?.read() ?? '') ?? [];
      for (const leg of this.#kept) this.#due.add(leg);
    }
    const legs = [...new Set([...this.#due, ...this.legs])];
    if (legs.join() !== this.#kept.join()) this.#record?.write(legs.length === 0 ? null : legs);
    this.#kept = legs;
  }

  /** The mirror is gone. */
  discard(): void {
    this.#record?.write(null);
  }

  close(): void {
    for (const repair of this.#repairs.values()) repair.close();
  }
}
