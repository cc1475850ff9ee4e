import { ControlError } from '@dmlog/control';
import { operatorMethods } from '@dmlog/daemon/internal';
import { readImageRecord } from '@dmlog/log';
import { SimulationFailure } from '../failure.js';
import { REGION_SECTORS } from '../parameters.js';
import { settleInNameOf } from '../virtual-time.js';
import { LOG_UUID } from './dmsetup.js';
import type { FaultSite } from './faults.js';
import type { Host } from './host.js';

/** Chances per step of the command, on a whole mirror and on any other. */
const WHOLE_CHANCE = 0.02;
const ANY_CHANCE = 0.001;

/** An operator grows a clustered mirror, a region at a time, with one command on any node. */
export class SharedGrowth {
  readonly #site: FaultSite;
  /** The length that a file system may have taken, in regions. */
  #promised = 0;

  constructor(site: FaultSite) {
    this.#site = site;
  }

  /** Perhaps the command of this step. The last region is left for the time after the faults. */
  async draw(): Promise<void> {
    const { random, hosts, ledger, parameters } = this.#site;
    if (!random.chance(ledger.faultCount === 0 ? WHOLE_CHANCE : ANY_CHANCE)) return;
    const host = random.pick(hosts);
    const regions = host.mapper.regionCount + 1;
    if (regions < parameters.regionCount) await this.grow(host, regions);
  }

  async grow({ daemon, mapper, nodeId }: Host, regions: number): Promise<void> {
    const { story, fail, coverage } = this.#site;
    const running = daemon?.running;
    if (running?.operable === undefined || !mapper.isOpen) return;
    const { grow } = operatorMethods(running.operable, () => running.status());
    story?.(`*** node ${nodeId}: the operator grows the mirror to ${regions} regions`);
    const command = async (): Promise<void> => {
      await grow?.({ log: LOG_UUID, sectors: regions * REGION_SECTORS });
      this.#promised = Math.max(this.#promised, regions);
      coverage.saw('cluster grew its mirror');
    };
    const failed = (error: unknown): void => {
      if (!(error instanceof ControlError)) return fail(error);
      story?.(error.message);
      if (error.message.includes('keep the old')) coverage.saw('cluster went back to its old length');
    };
    await settleInNameOf(daemon, () => void command().catch(failed));
  }

  /** I6: the next start has the promised length. */
  check(): void {
    const recorded = readImageRecord(this.#site.logDisk.media)?.regionCount ?? 0;
    if (recorded < this.#promised)
      throw new SimulationFailure(
        'I6',
        `the mirror had ${this.#promised} regions, and ${recorded} are recorded`,
      );
  }

  /** Says that some node lacks the full length, or is null. */
  get left(): string | null {
    const { hosts, parameters } = this.#site;
    const short = hosts.find(({ mapper }) => mapper.regionCount < parameters.regionCount);
    return short === undefined ? null : `the mirror of node ${short.nodeId} does not grow`;
  }
}
