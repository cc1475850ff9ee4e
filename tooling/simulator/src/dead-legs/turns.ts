import { playsSeries } from '../excuses.js';
import { DmsetupError } from './dmsetup.js';
import type { Mapper } from './mapper.js';

/** A daemon that has not run dmsetup for so long is between two exchanges. */
const QUIET_MS = 500;

/** The lock of tables on one machine. The operator has it for a whole command. */
export class Turns {
  isOperatorAtWork = false;
  readonly #mapper: Mapper;
  /** A daemon's lock ends with it, though its last command goes on. */
  #holder: { readonly dead: boolean } | null = null;
  #takers = 0;
  #daemonAtMs = 0;
  #breakOff: () => void = () => {};

  constructor(mapper: Mapper) {
    this.#mapper = mapper;
  }

  /** Nobody is about to exchange the table. */
  get isQuiet(): boolean {
    const { site, isBusy } = this.#mapper;
    return !isBusy && !this.isOperatorAtWork && site.nowMs > this.#daemonAtMs + QUIET_MS;
  }

  /** False: the operator must not begin now. */
  begin(): boolean {
    if (this.#isLocked) return false;
    this.isOperatorAtWork = true;
    return true;
  }

  end(): void {
    this.isOperatorAtWork = false;
  }

  /** The operator reads sysfs in the daemon's name. If that dies meanwhile, the command fails. */
  whileDaemonLives<T>(look: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#breakOff = () => reject(new DmsetupError('the daemon has died'));
      look.then(resolve, reject);
    });
  }

  daemonDied(): void {
    this.#breakOff();
  }

  get #isLocked(): boolean {
    return this.isOperatorAtWork || this.#holder?.dead === false;
  }

  /** The takers of one process share the lock. Earlier series keep their course by taking turns. */
  readonly lock = (taker: { readonly dead: boolean }): (() => void) | null => {
    const isShared = this.#holder === taker && playsSeries(175);
    if (this.#isLocked && !isShared) return null;
    this.#takers = isShared ? this.#takers + 1 : 1;
    this.#holder = taker;
    return () => {
      if (--this.#takers === 0) this.#holder = null;
    };
  };

  /** The daemon's dmsetup. */
  readonly dmsetup = (args: readonly string[], input: string): Promise<string> => {
    const { site, dmsetup } = this.#mapper;
    this.#daemonAtMs = site.nowMs;
    return dmsetup(args, input);
  };
}
