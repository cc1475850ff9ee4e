import { forEachLimited } from '@dmlog/base';
import { holdersOf } from '@dmlog/block-device';
import { findLeg, type NamedLeg } from '@dmlog/block-device/internal';
import type { Label } from '@dmlog/legs/internal';
import { readLabelOf } from './disks.js';
import { liesOnMirror, type TableOf, topDevices, tryLabelOf } from './scan.js';

/** A device that could not be read is tried again after this time. */
const RETRY_MS = 10_000;

interface CachedLabel {
  readonly sequence: number | null;
  readonly label: Label;
  /** The mirror has used this very device. */
  readonly wasInTable: boolean;
}

/**
 * Finds the legs of one labelled mirror for a daemon. It caches labels, because a dead disk cannot be read.
 * It reads any other disk once for each leg that is sought.
 */
export class LegFinder {
  readonly #mirror: string;
  readonly #tableOf: TableOf;
  readonly #onDuplicates: (names: readonly string[]) => void;
  readonly #readLabel: typeof readLabelOf;
  /** By device number. */
  readonly #seen = new Map<string, CachedLabel>();
  /** By the id that is sought, or null for any leg: devices that do not have it, and until when that holds. */
  readonly #ruledOut = new Map<string | null, Map<string, number>>();
  #duplicates = '';

  constructor(
    mirror: string,
    tableOf: TableOf,
    onDuplicates: (names: readonly string[]) => void,
    readLabel = readLabelOf,
  ) {
    this.#readLabel = readLabel;
    this.#mirror = mirror;
    this.#tableOf = tableOf;
    this.#onDuplicates = onDuplicates;
  }

  /** The device with its leg's id as its identity. Rejects if it is gone, or not known to be a leg. */
  async probe(deviceNumber: string): Promise<NamedLeg> {
    const device = await findLeg(deviceNumber);
    if (device.isStandIn) return device;
    // The label of a disk does not change while it is in a table.
    const isInTable = (await holdersOf(deviceNumber)).length > 0;
    const known = (): CachedLabel | null => {
      const seen = this.#seen.get(deviceNumber);
      return seen?.sequence === device.sequence ? seen : null;
    };
    if (!isInTable || known() === null) await this.read(deviceNumber);
    const seen = known();
    if (seen === null) throw new Error(`${device.name} has no readable label of this mirror`);
    if (isInTable) this.#seen.set(deviceNumber, { ...seen, wasInTable: true });
    return { ...device, identity: seen.label.leg };
  }

  /**
   * The label as the disk has it now. Null: it cannot be read. `other`: it does not belong to this mirror.
   */
  async read(deviceNumber: string): Promise<Label | 'other' | null> {
    const device = await findLeg(deviceNumber).catch(() => null);
    const reading =
      device === null || device.isStandIn ? null : await tryLabelOf(deviceNumber, this.#readLabel);
    if (device === null || reading === null) return null;
    const before = this.#seen.get(deviceNumber);
    this.#seen.delete(deviceNumber);
    if (reading.kind !== 'label' || reading.label.mirror !== this.#mirror) return 'other';
    const { sequence } = device;
    const wasInTable = before?.wasInTable === true && before.sequence === sequence;
    this.#seen.set(deviceNumber, { sequence, label: reading.label, wasInTable });
    return reading.label;
  }

  /** The label that the leg had when it was last read. */
  labelOf(id: string): Label | null {
    return [...this.#seen.values()].find(({ label }) => label.leg === id)?.label ?? null;
  }

  /**
   * The number of the one device that has this label, or null.
   *
   * @param hint where it was last.
   */
  async find(id: string, hint: string | null = null): Promise<string | null> {
    const hasIt = (found: Label | 'other' | null): boolean => typeof found === 'object' && found?.leg === id;
    const tried = new Set<string>();
    // The mirror may have used two devices that lead to this disk. The table has the one of the hint.
    const cached = [...this.#seen].sort(([a], [b]) => Number(b === hint) - Number(a === hint));
    for (const [deviceNumber, { label, sequence, wasInTable }] of cached) {
      if (label.leg !== id || !wasInTable) continue;
      if ((await findLeg(deviceNumber).catch(() => null))?.sequence !== sequence) continue;
      if (hasIt(await this.read(deviceNumber))) return deviceNumber;
      tried.add(deviceNumber);
    }
    // Writes may be waiting for the witness, so its device is tried each time.
    const witness = cached.find(([, { label }]) => label.leg === id && label.witnessDevice === id)?.[0];
    const matches = await this.#scan(id, hasIt, witness ?? hint, tried);
    const names = matches.map(({ name }) => name).sort();
    if (names.length > 1 && names.join() !== this.#duplicates) this.#onDuplicates(names);
    if (names.length > 1) this.#duplicates = names.join();
    return matches.length === 1 ? (matches[0]?.deviceNumber ?? null) : null;
  }

  /** The labels of this mirror on all disks of the machine. */
  async findLabels(): Promise<Label[]> {
    const matches = await this.#scan(null, (found) => found !== null && found !== 'other');
    return matches.flatMap(({ deviceNumber }) => this.#seen.get(deviceNumber)?.label ?? []);
  }

  /** Reads all disks but those that were `tried` just now, or ruled out by the last scan for `id`. */
  async #scan(
    id: string | null,
    hasIt: (found: Label | 'other' | null) => boolean,
    hint: string | null = null,
    tried: ReadonlySet<string> = new Set(),
  ): Promise<{ deviceNumber: string; name: string }[]> {
    const before = this.#ruledOut.get(id);
    const ruledOut = new Map<string, number>();
    const matches: { deviceNumber: string; name: string }[] = [];
    await forEachLimited(await topDevices(), async ({ deviceNumber, sequence, name }) => {
      const key = `${deviceNumber} ${sequence}`;
      const untilMs = deviceNumber === hint ? 0 : (before?.get(key) ?? 0);
      if (tried.has(deviceNumber) || performance.now() < untilMs) return void ruledOut.set(key, untilMs);
      const found = (await liesOnMirror(deviceNumber, this.#tableOf)) ? null : await this.read(deviceNumber);
      if (hasIt(found)) matches.push({ deviceNumber, name });
      // Without a sequence number another disk may get the same key.
      else ruledOut.set(key, found === null || sequence === null ? performance.now() + RETRY_MS : Infinity);
    });
    this.#ruledOut.set(id, ruledOut);
    return matches;
  }
}
