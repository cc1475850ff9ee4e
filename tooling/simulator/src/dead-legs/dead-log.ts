import type { FaultSite } from './faults.js';
import type { Host } from './host.js';

/** While a local table begins or ends, faults are so many times as likely. */
const EXCHANGE_FACTOR = 3;
/** Chance per step that the monitor gives a local mirror its repaired log device. */
const MONITOR_CHANCE = 0.01;

/** The log device fails, for one node or for all, and works again with what it had. */
export class DeadLog {
  readonly #site: FaultSite;

  constructor(site: FaultSite) {
    this.#site = site;
  }

  /** Perhaps the fault of this step. */
  draw(): void {
    const { random, parameters, logDisk, hosts, story, ledger, coverage } = this.#site;
    const isExchanging = !parameters.clustered && hosts.some(({ mapper }) => mapper.isBusy);
    if (!random.chance(parameters.logFaultRate * (isExchanging ? EXCHANGE_FACTOR : 1))) return;
    if (logDisk.cutFor.size > 0) return this.repair();
    for (const { nodeId } of random.chance(0.6) ? hosts : [random.pick(hosts)]) logDisk.cutFor.add(nodeId);
    story?.(`*** the log device fails for node ${[...logDisk.cutFor].join(', ')}`);
    if (isExchanging) coverage.saw('log device failed as a table began');
    ledger.faultCount++;
  }

  repair(): void {
    const { logDisk, story } = this.#site;
    if (logDisk.cutFor.size > 0) story?.('*** the log device works again');
    logDisk.cutFor.clear();
  }

  /** `dmlogctl monitor`, for a local mirror. */
  async monitor(host: Host): Promise<void> {
    const { random, logDisk, operator } = this.#site;
    const isDue = host.mapper.isOpen && host.distrustsLog && logDisk.cutFor.size === 0;
    if (isDue && random.chance(MONITOR_CHANCE)) await operator.takeLogBack(host);
  }

  /** Call it after each step. */
  check(): void {
    const { hosts, ledger, parameters } = this.#site;
    // With `needs_log` the next start may be on a machine that has no state file.
    ledger.isLogOutdated = parameters.needsLog !== true && hosts.every(({ distrustsLog }) => distrustsLog);
    if (ledger.isLogOutdated) ledger.copyAll();
  }
}
