import { SECTOR_BYTES } from '@dmlog/base';
import { blockFacts } from '@dmlog/block-device';
import { type Leg, type MirrorLegs, TAIL_BYTES } from '@dmlog/legs/internal';
import {
  type ComparedMirror,
  type Fitness,
  failingLegs,
  LegProbe,
  passesFlush,
} from '../../failover/leg-probe.js';
import type { LoggedMirror } from '../../failover/messages.js';
import type { DeviceIo } from '../../logs/device-io.js';
import type { NodeDevices } from './node-devices.js';

export interface PausedHost {
  /** Absent: it is never paused for a hand-over. */
  readonly io?: Pick<DeviceIo, 'isPaused' | 'whenServing'> | undefined;
}

type SharedMirror = LoggedMirror & ComparedMirror & PausedHost;

/** The legs of a clustered mirror on this node. The group names them by identity, and each node has its own numbers. */
export class NodeLegs {
  /** `major:minor` by identity, as last seen. */
  readonly numbers = new Map<string, string>();
  /** Identities by `major:minor`. A disk that was plugged again is here under both its numbers. */
  readonly identities = new Map<string, string>();
  /** Tests under way whose flush may get a leg's only report of a lost cache. */
  proofCount = 0;
  readonly #devices: NodeDevices;
  readonly #mirror: SharedMirror;
  readonly #probe: LegProbe<string>;

  constructor(devices: NodeDevices, mirror: SharedMirror) {
    this.#devices = devices;
    this.#mirror = mirror;
    this.#probe = new LegProbe(devices.search, mirror);
  }

  /** The leg with the device number at which this node saw it last. */
  onThisNode(leg: Leg): Leg {
    return { ...leg, deviceNumber: this.numbers.get(leg.id) ?? null, sequence: null };
  }

  found(identity: string, deviceNumber: string): void {
    this.numbers.set(identity, deviceNumber);
    this.identities.set(deviceNumber, identity);
  }

  /** Whether the leg is there, and can be read. Never rejects. */
  async reaches(leg: Leg): Promise<boolean> {
    const found = await this.#probe.find(leg.id, async () => {
      const number = await this.#devices.search.find(this.onThisNode(leg), null);
      if (number !== null) this.found(leg.id, number);
      return number;
    });
    return found !== null;
  }

  /** Whether the leg can be read, and passes a flush. See `passesFlush`. */
  async works(leg: Leg, onLostCache?: () => void): Promise<boolean> {
    if (!(await this.reaches(leg))) return false;
    const { io } = this.#mirror;
    // The next daemon would never learn of a failure.
    while (io?.isPaused === true) await new Promise<void>((resolve) => io.whenServing(resolve));
    const flushing = passesFlush(this.onThisNode(leg), this.#devices.search.flush, onLostCache);
    if (onLostCache === undefined) return flushing;
    this.proofCount++;
    return flushing.finally(() => this.proofCount--);
  }

  /** The identities of those legs that do not {@link works | work}. The caller has to record them. */
  broken(legs: readonly Leg[]): Promise<string[]> {
    return failingLegs(legs, (leg) => this.works(leg, () => {}));
  }

  /** Whether one of these legs is here with nothing built on it. No table can lead to such a leg. */
  async hasUnused(legs: readonly Leg[]): Promise<boolean> {
    for (const leg of legs)
      if ((await this.reaches(leg)) && (await this.#devices.isFree?.(this.numbers.get(leg.id) ?? '')))
        return true;
    return false;
  }

  /** Whether a leg can be added to `legs`. A `mismatch` needs a whole copy. Never rejects. */
  async fitness(leg: Leg, { used, missing }: MirrorLegs): Promise<Fitness> {
    if (!(await this.works(leg))) {
      this.#probe.forget(leg.id);
      return 'away';
    }
    const known = missing.find(({ id }) => id === leg.id);
    if (known === undefined) return 'fit';
    const source = used[0] as Leg;
    // The source may have been plugged again, under another number.
    if (!(await this.reaches(source))) return 'away';
    return this.#probe.fitness(this.onThisNode(known), this.onThisNode(source), this.#mirror);
  }

  /** Why these legs cannot hold a mirror of this length, or null. Each node has its own view of a disk's size. */
  async whyTooSmall(legs: readonly Leg[], sectors: number): Promise<string | null> {
    for (const { id, name, offsetSectors } of legs) {
      const facts = await blockFacts(this.numbers.get(id) ?? '').catch(() => null);
      if (facts === null) return `leg ${name} is not found`;
      const tailBytes = this.#devices.labelled === undefined ? 0 : TAIL_BYTES;
      const room = (facts.sizeBytes - tailBytes) / SECTOR_BYTES - offsetSectors;
      if (room < sectors)
        return `leg ${name} has room for ${room} of ${sectors} sectors: enlarge or rescan it`;
    }
    return null;
  }

  /** The legs have changed, so each disk is compared anew. */
  forgetMissing(): void {
    for (const identity of this.numbers.keys()) this.#probe.forget(identity);
  }
}
