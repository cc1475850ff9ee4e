import type { Dmsetup, LiveDevice } from '@dmlog/device-mapper';
import { isLvmUuid, mirrorNameOf } from '@dmlog/device-mapper/internal';
import type { MapperDevice } from '../../devices/mapper-control.js';
import { deviceOf } from '../../failover/tables.js';
import type { ReplicaHandle } from '../fencing/gate.js';

export interface NamedHost extends ReplicaHandle {
  /** Of the table that was resumed last. Its log is on an inner device then. */
  readonly hasDirectReads?: boolean;
  /** The mirror's device as it is now, found without a process. Null: unknown. Never rejects. */
  mapperDevice(): Promise<MapperDevice | null>;
}

/**
 * The device of a clustered mirror. Writes wait while a leg is dropped, and each call of dmsetup costs a
 * process. So the answers are kept: no table changes without a RESUME.
 */
export class KnownDevice {
  /** As of the last {@link read}. */
  belongsToLvm = false;
  readonly #ask: Dmsetup;
  readonly #host: NamedHost;
  /** Replaced at each RESUME, so that a late answer is not kept. */
  #known: { device?: LiveDevice } = {};

  constructor(ask: Dmsetup, host: NamedHost) {
    this.#ask = ask;
    this.#host = host;
  }

  /** Null: no device has this log in its live table. */
  async read(): Promise<LiveDevice | null> {
    const { uuid, replica } = this.#host;
    const { name = null, uuid: mapperUuid } = (await this.#host.mapperDevice()) ?? {};
    this.belongsToLvm ||= isLvmUuid(mapperUuid);
    const known = this.#known;
    const { mirror } = replica;
    if (known.device?.name === name && mirror === (known.device.state === 'busy' ? 'suspended' : 'live'))
      return known.device;
    const device = await deviceOf(this.#ask, uuid);
    if (mirror === 'live' && device?.state === 'live') known.device = device;
    return device;
  }

  /** False: direct reads were switched on or off since the device was read, so another device has the log. */
  stillHasLog({ name }: LiveDevice): boolean {
    return (mirrorNameOf(name) !== name) === (this.#host.hasDirectReads === true);
  }

  /** This daemon has suspended the device. */
  suspended(): void {
    const { device } = this.#known;
    if (device !== undefined) this.#known.device = { ...device, state: 'busy' };
  }

  /** Call it at each RESUME. */
  forget(): void {
    this.#known = {};
  }
}
