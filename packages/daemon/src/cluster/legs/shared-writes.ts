import type { Replica } from '@dmlog/cluster';
import type { RegionRuns } from '@dmlog/log/internal';
import type { DirectWrites } from '../../requests/served.js';
import type { LegCoordinator } from './leg-coordinator.js';

interface Host {
  readonly replica: Replica;
  readonly coordinator: LegCoordinator | null;
  /** Null: fencing is off. */
  readonly fence: object | null;
  wake(): void;
  losesWrites(): void;
}

/** What a clustered log does for this node's hot extents. */
export class SharedWrites implements DirectWrites {
  readonly #host: Host;
  readonly #failed = new Set<string>();

  constructor(host: Host) {
    this.#host = host;
  }

  obstacle(): string | null {
    const { fence, replica, coordinator } = this.#host;
    // A lost node sends no request before a hot write. Only a fence ends its writes before the others copy.
    if (fence === null) return 'cluster.fencing is off';
    if ((coordinator?.directive?.legs?.missing.length ?? 0) > 0) return 'a leg is missing';
    return replica.hot.obstacle;
  }

  keepHot(runs: RegionRuns): void {
    if (this.#host.replica.hot.keep(runs)) this.#host.wake();
  }

  get isDurable(): boolean {
    return this.#host.replica.hot.isDurable;
  }

  outcomeUnknown(): void {
    if (!this.#host.replica.mayHaveLostWrites) this.#host.losesWrites();
  }

  /** The report of failed legs outlives this process. It names them by identities, which take a while to learn. */
  legsFailed(deviceNumbers: readonly string[]): boolean {
    const { coordinator } = this.#host;
    this.outcomeUnknown();
    if (coordinator === null || coordinator.directive?.off != null) return false;
    const { devices = [], inTable = 0 } = coordinator.recorded ?? {};
    if (inTable === 0 || devices.slice(0, inTable).some(({ deviceNumber }) => deviceNumber === null))
      return true;
    for (const number of deviceNumbers.filter((one) => !this.#failed.has(one))) {
      this.#failed.add(number);
      coordinator.failLeg(number);
    }
    return false;
  }
}
