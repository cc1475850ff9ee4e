import type { ServeParts } from '@dmlog/daemon';
import { innerUuid } from '@dmlog/device-mapper/internal';
import { MIRROR_NUMBER, READS_NUMBER, ROUTES_NUMBER, type SystemUser } from '../system/system.js';
import { DmsetupError, LOG_UUID, MIRROR_NAME } from './dmsetup.js';
import type { Mapper } from './mapper.js';
import { READS_NAME, type ReadDevice } from './read-device.js';
import type { Turns } from './turns.js';

type ReadSite = NonNullable<ServeParts['readDevices']>;
type Inspected = NonNullable<Awaited<ReturnType<ReadSite['inspect']>>>;
type Daemon = SystemUser & { readonly dead: boolean };

const OUTER_NUMBER = '253:101';
const UUIDS = {
  reads: innerUuid(LOG_UUID, 'reads'),
  writes: innerUuid(LOG_UUID, 'writes'),
  routes: innerUuid(LOG_UUID, 'routes'),
};

/** The devices of a mirror with direct reads, as the daemons of one boot reach them. */
export class ReadSites {
  readonly #mapper: Mapper;
  readonly #reads: ReadDevice;
  readonly #turns: Turns;
  /** Whether a process is left that has the lock of the shells, for each inner device. */
  readonly #locks = new Map<string, () => boolean>();

  constructor(mapper: Mapper, reads: ReadDevice, turns: Turns) {
    this.#mapper = mapper;
    this.#reads = reads;
    this.#turns = turns;
  }

  readonly of = (daemon: Daemon): ReadSite => {
    const { site, devices } = this.#mapper;
    return {
      inspect: async (key) => {
        const word = Object.values(key).join('');
        // A device that the world never has takes no step of it.
        return word === UUIDS.routes && this.#mapper.routes === null
          ? null
          : daemon.later(() => this.#inspect(word));
      },
      status: () => daemon.later(() => (this.#reads.live === null ? [] : [this.#reads.status])),
      writeCount: () => daemon.later(() => this.#reads.writeCount),
      openShell: (_, role) => this.#openShell(daemon, role),
      actAlone: (args, input = '') => daemon.dmsetup(args, input),
      lock: () => this.#turns.lock(daemon),
      // All disks of a world are of one kind.
      queueTraits: () => daemon.later(() => ''),
      mayUse: (legs) =>
        daemon.later(
          () =>
            !site.parameters.hasStackedLegs && legs.every(({ deviceNumber }) => devices.has(deviceNumber)),
        ),
    };
  };

  #openShell(daemon: Daemon, role: string): ReturnType<ReadSite['openShell']> {
    const { site, dmsetup } = this.#mapper;
    let [isClosed, commands] = [false, 0];
    const isThere = (): boolean => commands > 0 || !(isClosed || daemon.dead);
    return {
      isAlone: () => {
        if (this.#locks.get(role)?.() !== true) this.#locks.set(role, isThere);
        return this.#locks.get(role) === isThere;
      },
      run: async (args, input) => {
        if (isClosed) throw new DmsetupError('the shell has ended');
        commands++;
        const answer = dmsetup(args, input);
        await answer.catch(() => {});
        commands--;
        if (daemon.dead) site.coverage.saw('command for the read path outlived its daemon');
        await daemon.later(() => {});
        return answer;
      },
      close: () => {
        isClosed = true;
      },
    };
  }

  /** `key`: a name, a uuid or a number. */
  #inspect(key: string): Inspected | null {
    const { name, exists, table, kernel, outer, routes } = this.#mapper;
    const { live, isSuspended, events } = this.#reads;
    const devices: Omit<Inspected, 'readOnly'>[] = [];
    if (exists)
      devices.push({
        name,
        uuid: UUIDS.writes,
        deviceNumber: MIRROR_NUMBER,
        lines: table === null ? [] : [table.line],
        isSuspended: kernel.live?.isAtRest !== false,
        events: kernel.events,
      });
    if (live !== null) {
      const uuid = UUIDS.reads;
      devices.push({
        name: READS_NAME,
        uuid,
        deviceNumber: READS_NUMBER,
        lines: [live.line],
        isSuspended,
        events,
      });
    }
    if (routes?.live != null) {
      const { name, live, isSuspended, hasInactive } = routes;
      const lines = live.line.split('\n');
      devices.push({
        name,
        uuid: UUIDS.routes,
        deviceNumber: ROUTES_NUMBER,
        lines,
        isSuspended,
        hasInactive,
        events: 0,
      });
    }
    if (outer !== null)
      devices.push({
        name: MIRROR_NAME,
        deviceNumber: OUTER_NUMBER,
        lines: [outer],
        isSuspended: false,
        events: 0,
      });
    const found = devices.find((one) => [one.name, one.uuid, one.deviceNumber].includes(key));
    return found === undefined ? null : { ...found, readOnly: false };
  }
}
