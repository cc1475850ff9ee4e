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

  /** False: the operator must not begin now. */
  begin(): boolean {
    const { site, isBusy } = this.#mapper;
    const isQuiet = !isBusy && site.nowMs > this.#daemonAtMs + QUIET_MS;
    if (this.isOperatorAtWork || !(isQuiet || site.parameters.unmended)) return false;
    this.isOperatorAtWork = true;
    return true;
  }

  end(): void {
    this.isOperatorAtWork = false;
    for (const go of this.#waiting.splice(0)) go();
  }

  /** The daemon's dmsetup. It is slow until the operator's table is being resumed. */
  readonly dmsetup = async (args: readonly string[], input: string): Promise<string> => {
    const { site, dmsetup, kernel } = this.#mapper;
    const isResuming = kernel.suspended && !kernel.hasInactive;
    if (this.isOperatorAtWork && args[0] === 'table' && !isResuming && !site.parameters.unmended)
      await new Promise<void>((go) => this.#waiting.push(go));
    this.#daemonAtMs = site.nowMs;
    return dmsetup(args, input);
  };
}
