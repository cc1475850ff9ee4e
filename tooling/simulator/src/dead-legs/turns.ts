import type { Mapper } from './mapper.js';

/** A daemon that has not run dmsetup for so long is between two exchanges. */
const QUIET_MS = 500;

/**
 * Keeps a command of the operator and an exchange by the daemon apart in time. The product has no lock for
 * that, so `--unmended` lets them meet.
 */
export class Turns {
  isOperatorAtWork = false;
  readonly #mapper: Mapper;
  readonly #waiting: (() => void)[] = [];
  #daemonAtMs = 0;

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
    if (this.isOperatorAtWork || !(this.isQuiet || this.#mapper.site.parameters.unmended)) return false;
    this.isOperatorAtWork = true;
    return true;
  }

  end(): void {
    this.isOperatorAtWork = false;
  }

  /** Lets a command of the daemon go on. False: none waits, or may go. */
  step(): boolean {
    const go = this.#holdsDaemon ? undefined : this.#waiting.shift();
    go?.();
    return go !== undefined;
  }

  /** Until the operator's table is being resumed. */
  get #holdsDaemon(): boolean {
    const { site, kernel } = this.#mapper;
    return this.isOperatorAtWork && (!kernel.suspended || kernel.hasInactive) && !site.parameters.unmended;
  }

  /** The daemon's dmsetup. */
  readonly dmsetup = async (args: readonly string[], input: string): Promise<string> => {
    const { site, dmsetup } = this.#mapper;
    if (args[0] === 'table' && this.#holdsDaemon) await new Promise<void>((go) => this.#waiting.push(go));
    this.#daemonAtMs = site.nowMs;
    return dmsetup(args, input);
  };
}
