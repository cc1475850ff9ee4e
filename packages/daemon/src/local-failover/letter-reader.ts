import type { Legs } from '../devices/opened-store.js';

/**
 * Reads the health letters of a table that no failover looks after. An event may have another cause than a failed leg,
 * such as the end of another segment's resync.
 */
export class LetterReader {
  readonly #legs: Pick<Legs, 'mirror'>;
  readonly #onRead: (hasFailedLeg: boolean) => void;
  #state: 'idle' | 'reading' | 'outdated' = 'idle';

  /** `onRead` gets letters that are newer than the last {@link read}. It is not called if they cannot be read. */
  constructor(legs: Pick<Legs, 'mirror'>, onRead: (hasFailedLeg: boolean) => void) {
    this.#legs = legs;
    this.#onRead = onRead;
  }

  read(): void {
    const isIdle = this.#state === 'idle';
    this.#state = isIdle ? 'reading' : 'outdated';
    if (!isIdle) return;
    this.#legs.mirror?.((error, mirror) => {
      const isOutdated = this.#state === 'outdated';
      this.#state = 'idle';
      if (isOutdated) this.read();
      else if (error === null && mirror !== null) this.#onRead(mirror.hasFailedLeg === true);
    }, 'always');
  }
}
