import { canRead, type LegPlace } from '@dmlog/block-device/internal';
import { type Dmsetup, legsIn } from '@dmlog/device-mapper';
import type { LogRegistry } from '@dmlog/log';
import type { FailedReadListener } from '../failover/leg-probe.js';
import { deviceOf, mirrorLineOf } from '../failover/tables.js';
import type { RequestHolds } from '../requests/request-holds.js';
import type { Served } from '../requests/served.js';
import type { RewriteListener } from '../resync/copy-report.js';
import { type RuntimeState, sharedRecord } from '../state/runtime-state.js';
import type { LegRepairInit } from './leg-repair.js';
import { keptLegsOf, Repairs } from './repairs.js';

interface MirrorRepairsInit
  extends Pick<LegRepairInit, 'mayUse' | 'lostBlocks' | 'isPaused' | 'bytesPerSecond' | 'logger'> {
  readonly logs: LogRegistry<Served>;
  readonly holds: RequestHolds;
  readonly ask: Dmsetup;
  readonly state: RuntimeState | null;
}

/** The repairs of bad sectors in a daemon's mirrors, by the uuids of their logs. */
export class MirrorRepairs {
  readonly #init: MirrorRepairsInit;
  readonly #mirrors = new Map<string, Repairs>();
  #isClosed = false;

  constructor(init: MirrorRepairsInit) {
    this.#init = init;
  }

  /** Undefined: no leg of that mirror has failed a read. */
  of(uuid: string): Pick<Repairs, 'legs' | 'status'> | undefined {
    return this.#mirrors.get(uuid);
  }

  /** See {@link Repairs.begin}. */
  begin(uuid: string, deviceNumber: string): void {
    this.#open(uuid)?.begin(deviceNumber);
  }

  /** See {@link Repairs.beginLater}. */
  readonly beginLater: FailedReadListener = (uuid, { deviceNumber }) => {
    if (deviceNumber !== null) this.#open(uuid)?.beginLater(deviceNumber);
  };

  /** The same for a leg that may just be out of reach, and is dropped then. That is not worth a search. */
  readonly beginIfReadable: FailedReadListener = (uuid, leg) => {
    void canRead(leg.deviceNumber ?? '', leg.offsetSectors).then(
      (works) => works && this.beginLater(uuid, leg),
      () => {},
    );
  };

  readonly count: RewriteListener = (uuid, { deviceNumber, name }, sectors) =>
    this.#open(uuid)?.of(deviceNumber).count(name, sectors);

  /** Call it when a log of an earlier daemon was restored. */
  restored(uuid: string): void {
    if (keptLegsOf(sharedRecord(this.#init.state, uuid, 'repairs')).length > 0) this.#open(uuid);
  }

  close(): void {
    this.#isClosed = true;
    for (const repairs of this.#mirrors.values()) repairs.close();
  }

  #open(uuid: string): Repairs | undefined {
    const known = this.#mirrors.get(uuid);
    if (known !== undefined || this.#isClosed) return known;
    const { logs, holds, state } = this.#init;
    const repairs: Repairs = new Repairs({
      ...this.#init,
      uuid,
      record: sharedRecord(state, uuid, 'repairs'),
      exists: () => logs.withUuid(uuid).length > 0,
      live: () => {
        const [only = null, other] = logs.withUuid(uuid).filter(({ log }) => log.state === 'live');
        return other === undefined ? only : null;
      },
      isInUse: (legs) => this.#isInUse(uuid, legs),
      withoutRequests: (work) => holds.during(uuid, work),
      onEnded: () => {
        repairs.close();
        this.#mirrors.delete(uuid);
      },
    });
    this.#mirrors.set(uuid, repairs);
    return repairs;
  }

  async #isInUse(uuid: string, legs: readonly LegPlace[]): Promise<boolean> {
    const device = await deviceOf(this.#init.ask, uuid);
    if (device === null || device.state === 'busy') return false;
    const inTable = legsIn(mirrorLineOf(device.lines, uuid)).map((leg) => leg.device);
    return legs.every(({ deviceNumber }) => inTable.includes(deviceNumber));
  }
}
