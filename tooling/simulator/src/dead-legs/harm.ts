import { excuse } from '../excuses.js';
import type { Disk } from './disk.js';

/** What has really happened to the disks since the mirror was last seen whole. */
export class Harm {
  /** Counts the faults of the whole run. */
  serial = 0;
  /** The witness has failed, or is out of reach. */
  isWitnessHarmed = false;
  /** A leg is dead, or a forced start was broken off. Only the operator's word may start the mirror. */
  needsWord = false;
  /** A daemon was cut off, down or without quorum, and a peer that may have dropped a leg meanwhile cannot tell it. */
  hasLostPeers = false;
  /** Disks that have lost their cache while the power was on. */
  readonly forgetful = new Set<Disk>();
  /** The first leg of the last table. */
  first: Disk | null = null;
  /** The legs that nothing has happened to. The mirror must go on with them. */
  #sound: readonly Disk[] = [];
  /** A leg has come back or was added. */
  #mayRebuild = false;
  /**
   * Under a hand-written table the kernel may write the first leg alone once a rebuild's target has failed. Until the reload
   * it waits for an answer about uncopied regions, and "in sync" would let it read them from that target.
   */
  #isFirstAlone = false;
  readonly readsTargetsLast: boolean;

  constructor(readsTargetsLast: boolean) {
    this.readsTargetsLast = readsTargetsLast;
  }

  get sound(): readonly Disk[] {
    return this.#sound;
  }

  get isFirstAlone(): boolean {
    return this.#isFirstAlone;
  }

  sawWhole(legs: readonly Disk[]): void {
    this.#sound = legs;
    this.#mayRebuild = this.#isFirstAlone = this.isWitnessHarmed = this.needsWord = this.hasLostPeers = false;
    this.forgetful.clear();
  }

  /** The legs that stay sound if this disk fails. */
  soundWithout(disk: Disk): readonly Disk[] {
    const mayBeSource = disk === this.first || this.#sound.includes(disk);
    return this.#isFirstAlone && mayBeSource && excuse('failed-target')
      ? []
      : this.#sound.filter((one) => one !== disk);
  }

  hit(disk: Disk): void {
    const isTarget = this.#mayRebuild && !this.#sound.includes(disk);
    this.#sound = this.soundWithout(disk);
    this.#isFirstAlone ||= isTarget && !this.readsTargetsLast;
  }

  /** The operator has taken this disk out of the mirror. */
  replaced(disk: Disk): void {
    this.#sound = this.#sound.filter((one) => one !== disk);
  }

  noteRebuild(): void {
    this.#mayRebuild = true;
  }
}
