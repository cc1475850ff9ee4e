/** The commands of dmlogctl, with the product's own code, on a simulated machine. */

import { withTimeout } from '@dmlog/base';
import { findLeg } from '@dmlog/block-device/internal';
import { type Connection, ControlError } from '@dmlog/control';
import { operatorMethods } from '@dmlog/daemon/internal';
import { type MirrorLine, parseMirrorLine } from '@dmlog/device-mapper';
import { labelledMirrorOf } from '@dmlog/device-mapper/internal';
import type { MirrorEnvironment, TypedDevice } from '@dmlog/mirrors';
import {
  askingPermits,
  changeLabelledLegs,
  daemonRequests,
  finishInterrupted,
  growLabelled,
  type LegChange,
  labelNewDisks,
  newMirrorLabel,
  refresh,
  startLabelled,
  takeDown,
} from '@dmlog/mirrors/internal';
import type { DaemonProcess } from '../daemon-process.js';
import type { DiskPath } from '../dead-legs/disk.js';
import { LOG_UUID, MIRROR_NAME } from '../dead-legs/dmsetup.js';
import { randomBytes } from '../drawn-crypto.js';
import { type LabelledDisk, OLD_DATA } from './disk.js';
import type { LabelHost } from './host.js';
import type { LabelSite } from './site.js';

type Device = TypedDevice & { readonly path: string };
export type StartFlags = Parameters<typeof startLabelled>[1];

const newId = (): string => randomBytes(16).toString('hex');

export class Dmlogctl {
  readonly #site: LabelSite;
  readonly #host: LabelHost;
  readonly #process: DaemonProcess;
  readonly #environment: MirrorEnvironment;

  /** `isServed`: whether some node has joined the group of the log. */
  constructor(site: LabelSite, host: LabelHost, process: DaemonProcess, isServed: () => boolean) {
    const say = (text: string | Uint8Array): void => site.story?.(`node ${host.nodeId}: ${`${text}`.trim()}`);
    const dmsetup = askingPermits((args, input = '') => process.dmsetup(args, input), this.#connect);
    const hasDelay = site.parameters.directNodeIds.length > 0;
    const delayVersion = () =>
      hasDelay ? Promise.resolve('delay v1.3.0') : Promise.reject(new Error('EINVAL'));
    this.#site = site;
    this.#host = host;
    this.#process = process;
    this.#environment = {
      out: say,
      error: say,
      dmsetup: (args, ...rest) => (args[0] === 'target-version' ? delayVersion() : dmsetup(args, ...rest)),
      tableLock: () => host.turns.lock(process),
      deviceBytes: async (word) => (await this.#lookAt(word)).sizeBytes,
      lookAtDevice: (word) => this.#lookAt(word),
      isLogServed: () => process.later(isServed),
      sysfsRoot: '/sys',
      signal: new AbortController().signal,
      terminal: null,
      // The other seeds remove a mirror unflushed, as dmsetup does.
      ...(site.parameters.endsBeforeDrops && {
        settleLegs: daemonRequests(() => withNames(this.#connect())).settleLegs,
      }),
    };
  }

  /** The part of `create` that writes labels. Its wipe would leave no old data on disks as small as these. */
  async create(): Promise<void> {
    const { parameters, disks, otherDisks } = this.#site;
    const [ids, witness] = [disks.map(() => newId()), otherDisks.length === 0 ? null : newId()];
    const where = { witnessDevice: witness, cluster: parameters.clustered ? '' : null };
    const { layout, firstRegionCount = parameters.regionCount } = parameters;
    const lengthSectors = firstRegionCount * layout.regionSectors;
    const label = {
      ...newMirrorLabel(MIRROR_NAME, { ...layout, lengthSectors }, ids, where),
      mirror: labelledMirrorOf(LOG_UUID),
    };
    const wiped = async (disk: LabelledDisk, leg: string) => ({
      device: await this.#lookAt((this.#host.mapper.pathTo(disk) as DiskPath).number),
      own: { ...label, leg, hasOldData: disk.visible.includes(OLD_DATA) },
    });
    const legs = await Promise.all(disks.map((disk, i) => wiped(disk, ids[i] as string)));
    await labelNewDisks(
      { label, legs, witness: witness === null ? null : await wiped(otherDisks[0] as LabelledDisk, witness) },
      'empty',
    );
  }

  /** What a killed `up` has left is completed or removed. A machine runs one command at a time, so there is no lock. */
  async up(flags: StartFlags): Promise<void> {
    const { clustered, integratedFlush, hotNodeIds } = this.#site.parameters;
    const directWrites = hotNodeIds.length > 0;
    const declaration = { name: MIRROR_NAME, legs: [], labelled: true, uuid: LOG_UUID, clustered };
    await finishInterrupted(declaration, {}, this.#connect, this.#environment);
    if (this.#host.kernel.live !== null) return;
    await startLabelled(
      { ...declaration, integratedFlush, directWrites, directReads: directWrites },
      { wait: 0, ...flags },
      this.#connect,
      this.#environment,
    );
  }

  async down(): Promise<void> {
    await takeDown(MIRROR_NAME, {}, this.#environment);
  }

  async refresh(): Promise<void> {
    await refresh(this.#connect(), [LOG_UUID], {}, this.#environment);
  }

  async grow(regions: number): Promise<void> {
    const size = `${regions * this.#site.parameters.layout.regionSectors}s`;
    await growLabelled(MIRROR_NAME, { size }, this.#connect, this.#environment);
  }

  async changeLegs(change: LegChange): Promise<void> {
    const line = parseMirrorLine(this.#host.mapper.table?.line ?? '') as MirrorLine;
    const flags = { wait: false, timeout: 0, force: true };
    const subject = {
      name: MIRROR_NAME,
      line,
      flags,
      connect: this.#connect,
      environment: this.#environment,
    };
    await changeLabelledLegs(subject, change, async () => {});
  }

  async #lookAt(number: string): Promise<Device> {
    const leg = await findLeg(number);
    const { mapper } = this.#host;
    const path = mapper.devices.get(number);
    return {
      ...{ path: number, word: number, number, leg, below: [] },
      sizeBytes: Number(path?.attributes['size'] ?? 0) * 512,
      holders: [...mapper.held, ...(mapper.reads?.held ?? [])].includes(number) ? [MIRROR_NAME] : [],
      content: path?.works === true ? { isLog: false, signatures: [] } : 'unreadable',
      hold: async () => mapper.hold(number, this.#process),
    };
  }

  /** The control socket. A daemon that dies does not answer. */
  readonly #connect = (): Connection => {
    const request = async (method: string, params: unknown, waitMs = 5000): Promise<unknown> => {
      const { daemon, changers } = this.#host;
      const running = daemon?.running;
      if (daemon == null || running == null)
        throw new ControlError('ERR_CONTROL_NOT_RUNNING', 'no daemon runs');
      // A request that waits in the socket outlives its command, too.
      const isChange =
        method === 'legs' && running.operable !== undefined && !this.#site.parameters.clustered;
      if (isChange) changers.push(daemon);
      const ask = async (): Promise<unknown> => {
        if (method === 'status' || running.operable === undefined) return running.status();
        const asking = operatorMethods(running.operable, () => running.status())[method]?.(params as never);
        if (!isChange) return asking;
        return Promise.resolve(asking).finally(() => changers.splice(changers.indexOf(daemon), 1));
      };
      const answer = new Promise((resolve, reject) => {
        const tell = (end: (result: unknown) => void) => (result: unknown) =>
          void this.#process.later(() => end(result));
        void daemon.later(
          () =>
            void ask().then(
              tell((result) => resolve(result ?? null)),
              tell(reject),
            ),
        );
      });
      const result = await withTimeout(answer, waitMs);
      if (result === undefined) throw new ControlError('ERR_CONTROL_TIMEOUT', 'the daemon does not answer');
      return result;
    };
    const status = async () => ({ status: await request('status', undefined) });
    return { path: 'control', program: 'daemon', request, status } as unknown as Connection;
  };
}

/** A simulated daemon looks up no names. */
function withNames(connection: Connection): Connection {
  const status: Connection['status'] = async () => {
    const answer = await connection.status();
    const logs = answer.status.logs.map((log) => ({ ...log, dmName: MIRROR_NAME }));
    return { ...answer, status: { ...answer.status, logs } };
  };
  return { ...connection, status } as Connection;
}
