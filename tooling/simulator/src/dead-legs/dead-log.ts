import { readImageRecord } from '@dmlog/log';
import { SimulationFailure } from '../failure.js';
import { BLOCKS } from '../legs.js';
import type { FaultSite } from './faults.js';
import type { Host } from './host.js';

/** The log device of a cluster fails, for one node or for all, and works again with what it had. */
export class DeadLog {
  readonly #site: FaultSite;

  constructor(site: FaultSite) {
    this.#site = site;
  }

  /** Perhaps the fault of this step. A founder's first read is left alone: README.md. */
  draw(): void {
    const { random, parameters, logDisk, hosts, story, ledger } = this.#site;
    if (!random.chance(parameters.logFaultRate)) return;
    if (logDisk.cutFor.size > 0) return this.repair();
    if (!hosts.some(({ mapper }) => mapper.isOpen)) return;
    for (const { nodeId } of random.chance(0.6) ? hosts : [random.pick(hosts)]) logDisk.cutFor.add(nodeId);
    story?.(`*** the log device fails for node ${[...logDisk.cutFor].join(', ')}`);
    ledger.faultCount++;
  }

  repair(): void {
    const { logDisk, story } = this.#site;
    if (logDisk.cutFor.size > 0) story?.('*** the log device works again');
    logDisk.cutFor.clear();
  }

  /** I1: where legs differ, the image says so, or no node would believe it. */
  check(): void {
    const { logDisk, hosts, disks, parameters, ledger, coverage } = this.#site;
    ledger.isLogOutdated = hosts.every(({ distrustsLog }) => distrustsLog);
    if (hosts.some((host) => this.#isBlind(host))) this.repair();
    // A lost cache, and a late write of the image by a lost node, are known limits.
    if (parameters.haveCaches || parameters.faults.includes('cutOff')) return;
    const names = readImageRecord(logDisk.media)?.devices.map(({ name }) => name);
    const [first, ...others] = disks.filter(({ name }) => names?.includes(name));
    const block =
      first?.visible.findIndex(
        (value, at) =>
          logDisk.isClean(Math.floor(at / BLOCKS)) && others.some(({ visible }) => visible[at] !== value),
      ) ?? -1;
    if (block < 0) return;
    if (ledger.isLogOutdated) return coverage.saw('cluster wrote without its log device');
    throw new SimulationFailure('I1', 'the legs differ, the image says clean, and a node would believe it', {
      region: Math.floor(block / BLOCKS),
    });
  }

  /** A node may found the log without the device, and without a file that warns it. */
  #isBlind({ mapper, nodeId, distrustsLog }: Host): boolean {
    return mapper.exists && !mapper.isOpen && !distrustsLog && this.#site.logDisk.cutFor.has(nodeId);
  }
}
