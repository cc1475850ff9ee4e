import type { Replica } from '@dmlog/cluster';
import type { LegTraffic } from '../../resync/write-drain.js';
import type { LegCoordinator } from '../legs/leg-coordinator.js';

/** A kernel asks for work by itself right after a resume. */
const WAKE_AFTER_MS = 200;

interface IdleHost {
  readonly uuid: string;
  readonly replica: Pick<Replica, 'copies' | 'controls' | 'mirror' | 'state' | 'operational'>;
  readonly coordinator: Pick<LegCoordinator, 'liveLegs'> | null;
}

/**
 * An idle kernel asks for no work. This wakes it when a resync depends on that: the daemon needs the proof that
 * the table is in use, or the kernels copy and a region has become due since they asked.
 */
export class IdleKernel {
  readonly #host: IdleHost;
  readonly #traffic: () => LegTraffic | null;
  #isClosed = false;
  #timer: NodeJS.Timeout | undefined;
  #wasDeniedWork = false;
  #wokenFor: 'proof' | 'work' | null = null;

  constructor(host: IdleHost, traffic: () => LegTraffic | null) {
    this.#host = host;
    this.#traffic = traffic;
  }

  /** Makes the kernel's worker run once, if `isNeeded` still holds. Never rejects. */
  async wake(isNeeded: () => boolean): Promise<void> {
    const { uuid, coordinator } = this.#host;
    const traffic = this.#traffic();
    if (traffic === null) return;
    // A read of a suspended mirror would keep it open.
    const legs = await (coordinator?.liveLegs() ?? traffic.legsOf(uuid).catch(() => []));
    await traffic.wake(uuid, legs, 0, () => !this.#isClosed && isNeeded());
  }

  close(): void {
    this.#isClosed = true;
  }

  /** Call it for each GET_RESYNC_WORK. */
  asksForWork(): void {
    this.#wasDeniedWork = this.#host.replica.controls.copiesByDaemon;
    this.#wokenFor = null;
  }

  afterStep(): void {
    const reason = this.#reason;
    if (reason === this.#wokenFor) return;
    this.#wokenFor = reason;
    const isNeeded = (): boolean => this.#reason === reason;
    clearTimeout(this.#timer);
    if (reason === null || this.#traffic() === null) return;
    this.#timer = setTimeout(() => isNeeded() && void this.wake(isNeeded), WAKE_AFTER_MS).unref();
  }

  get #reason(): 'proof' | 'work' | null {
    const { copies, controls, mirror, state, operational } = this.#host.replica;
    if (copies.left === 0 || mirror !== 'live') return null;
    if (controls.copiesByDaemon) return copies.awaitsKernel ? 'proof' : null;
    if (this.#wasDeniedWork) return 'work';
    // A kernel with a lease asks again after each copy.
    const isUnclaimed = operational && state?.leased.count === 0 && state.hasWork();
    return isUnclaimed && controls.recoveryHolds.size === 0 ? 'work' : null;
  }
}
