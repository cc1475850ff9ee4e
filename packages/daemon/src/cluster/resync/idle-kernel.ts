import type { Replica } from '@dmlog/cluster';

/** A kernel asks for work by itself right after a resume. */
const WAKE_AFTER_MS = 200;

/** Makes the kernel's worker run once, if `isNeeded` still holds. Never rejects. */
export type WakeKernel = (isNeeded: () => boolean) => Promise<void>;

/**
 * An idle kernel asks for no work. This wakes it when a resync depends on that: the daemon needs the proof that
 * the table is in use, or has left the copies to the kernel.
 */
export class IdleKernel {
  readonly #replica: Pick<Replica, 'copies' | 'controls' | 'mirror'>;
  readonly #wake: WakeKernel;
  #wasDeniedWork = false;
  #wokenFor: 'proof' | 'work' | null = null;

  constructor(replica: Pick<Replica, 'copies' | 'controls' | 'mirror'>, wake: WakeKernel) {
    this.#replica = replica;
    this.#wake = wake;
  }

  /** Call it for each GET_RESYNC_WORK. */
  asksForWork(): void {
    this.#wasDeniedWork = this.#replica.controls.copiesByDaemon;
    this.#wokenFor = null;
  }

  afterStep(): void {
    const reason = this.#reason;
    if (reason === this.#wokenFor) return;
    this.#wokenFor = reason;
    const isNeeded = (): boolean => this.#reason === reason;
    if (reason !== null) setTimeout(() => isNeeded() && void this.#wake(isNeeded), WAKE_AFTER_MS).unref();
  }

  get #reason(): 'proof' | 'work' | null {
    const { copies, controls, mirror } = this.#replica;
    if (copies.left === 0 || mirror !== 'live') return null;
    if (controls.copiesByDaemon) return copies.awaitsKernel ? 'proof' : null;
    return this.#wasDeniedWork ? 'work' : null;
  }
}
