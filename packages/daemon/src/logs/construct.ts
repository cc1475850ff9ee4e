import { errorText } from '@dmlog/base';
import type { Refusal } from '@dmlog/control/internal';
import { ConstructorError, type LogName, type LogParameters, type LogRegistry } from '@dmlog/log';
import { DecodeCode, Errno, FrameView } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import type { OpenedStore } from '../devices/opened-store.js';
import type { Constructor } from '../requests/dispatcher.js';
import type { Served } from '../requests/served.js';
import type { RuntimeFile } from '../state/runtime-file.js';
import type { RuntimeState } from '../state/runtime-state.js';
import type { ClusterService } from './cluster-service.js';
import { refuseForeignTable, refuseLongText } from './ctr-checks.js';
import { keyOf, type LogFactory, type LogInit } from './log-factory.js';
import type { LogRestorer } from './restore.js';

/** CTR's answer may name a device from this version of the protocol on (dm-log-userspace.h). */
const DEVICE_NAME_VERSION = 2;

export interface LogConstructorInit {
  readonly factory: LogFactory;
  readonly restorer: LogRestorer;
  /** The logs that are served. */
  readonly logs: LogRegistry<Served>;
  /** The runtime state. Null: there is none. */
  readonly state: RuntimeState | null;
  readonly cluster: Pick<ClusterService, 'check'> | null;
  readonly send: (bytes: Uint8Array, port: number) => void;
  readonly logger: Logger;
}

/** Answers CTR: makes a log for a new table, or finds the one to which the kernel reconnects. */
export class LogConstructor implements Constructor {
  readonly refusals = new RecentRefusals();
  readonly #init: LogConstructorInit;
  /** Constructions under way by name: a CTR that the kernel repeats joins the first one. */
  readonly #underWay = new Map<string, Promise<OpenedStore | null>>();

  constructor(init: LogConstructorInit) {
    this.#init = init;
  }

  construct(frame: Uint8Array, port: number, found: Served | null): void {
    const view = new FrameView(frame);
    if (view.decode(0, frame.byteLength) !== DecodeCode.OK) return;
    const uuid = view.uuidText();
    this.#answer(view, found).then(
      (deviceName) => this.#send(view, port, frame, 0, deviceName),
      (error: unknown) => {
        const errno = errnoOf(error);
        const message = errorText(error);
        // The kernel's first CTR comes from a table load, a reconnecting one from a mirror that is live.
        const follows = view.nulTerminated
          ? 'requests of its mirror wait, and the kernel tries again every 2 s'
          : 'the table is not loaded, and a mirror that is live goes on with the one that it has';
        const about = { uuid, arguments: view.text(), errno };
        this.#init.logger.error(about, `log refused: ${message}; ${follows}`);
        this.refusals.add({ time: new Date().toISOString(), ...about, message });
        this.#send(view, port, frame, errno, null);
      },
    );
  }

  /**
   * The reply names the log device only at the kernel's first CTR. A reconnect has no room for the name, and
   * would retry for ever.
   */
  async #answer(view: FrameView, found: Served | null): Promise<string | null> {
    const name: LogName = { uuid: view.uuidText(), luidLow: view.luidLow, luidHigh: view.luidHigh };
    const reconnecting = view.nulTerminated;
    const { factory, restorer, logs, logger } = this.#init;
    let known = found;
    if (known === null) {
      // The previous daemon may have left this log, with a device that was missing when this daemon started.
      if (reconnecting) await restorer.restoreNamed(name);
      else await restorer.settled(name);
      known = logs.get(name);
    }
    if (known !== null && reconnecting) {
      const about = { uuid: name.uuid };
      if (isSame(known, factory.parse(view.text()))) {
        logger.info(about, 'the kernel reconnected to a log that is known');
        known.reconnects?.();
        return null;
      }
      logger.warn(
        about,
        'the kernel reconnected with other arguments: nothing that is known of the log is used',
      );
    }
    const key = `${keyOf(name)} ${view.text()}`;
    let underWay = this.#underWay.get(key);
    if (underWay === undefined) {
      underWay = this.#make(name, view.text(), reconnecting, known);
      this.#underWay.set(key, underWay);
      const done = () => this.#underWay.delete(key);
      underWay.then(done, done);
    }
    const opened = await underWay;
    return reconnecting || view.version < DEVICE_NAME_VERSION ? null : (opened?.kernelName ?? null);
  }

  async #make(
    name: LogName,
    text: string,
    reconnected: boolean,
    found: Served | null,
  ): Promise<OpenedStore | null> {
    const { factory, logs, logger, cluster } = this.#init;
    const parameters = factory.parse(text);
    if (!reconnected) {
      refuseLongText(text);
      refuseForeignTable(parameters, found);
    }
    // A failed `dmsetup create` is better than a mirror that waits for an unreachable group. A log that is
    // already in use joins later.
    if (parameters.clustered && !reconnected) await cluster?.check(name.uuid);
    // A first CTR of a known name: the kernel repeats it, or has reused the luid after a lost DTR.
    if (found !== null) {
      found.discard();
      logs.remove(name);
    }
    const opened = await factory.open(name, parameters, reconnected);
    if (!reconnected && opened?.held === false)
      this.#init.restorer.discardUnservedOn(opened.store.deviceNumber);
    const parts = factory.partsOf(name, parameters, opened, reconnected);
    const served = factory.kindOf(parameters).make({ ...parts, file: this.#keep(parts, text) });
    logs.add(name, served)?.close();
    logger.info(
      {
        uuid: name.uuid,
        type: parameters.typeName,
        regions: parameters.regionCount,
        regionSizeSectors: parameters.regionSizeSectors,
        device: served.device,
        reconnected,
      },
      'log created',
    );
    return opened;
  }

  /** Creates the runtime file of a new log. Null: the next daemon will not find the log. */
  #keep(
    { name, opened, blockBytes, reconnected }: Omit<LogInit, 'file'>,
    constructorText: string,
  ): RuntimeFile | null {
    const { state, logger } = this.#init;
    if (state === null) return null;
    try {
      return state.create({
        ...name,
        constructorText,
        reconnected,
        device: opened?.store.deviceNumber ?? null,
        blockBytes: opened === null ? null : blockBytes,
      });
    } catch (error) {
      logger.error(
        { uuid: name.uuid, err: error },
        'the state of this log cannot be kept in the runtime directory: after a restart of the daemon none of its regions will be taken to be in sync',
      );
      state.find(name)?.discard();
      return null;
    }
  }

  #send(view: FrameView, port: number, frame: Uint8Array, errno: number, deviceName: string | null): void {
    let length: number;
    if (errno !== 0) length = view.replyError(-errno);
    else if (deviceName === null) length = view.replyEmpty(0);
    else length = view.replyBytes(Buffer.from(`${deviceName}\0`, 'latin1'));
    this.#init.send(frame.subarray(0, length), port);
  }
}

function errnoOf(error: unknown): number {
  if (error instanceof ConstructorError) return error.errno;
  const errno = (error as { errno?: unknown } | null)?.errno;
  return typeof errno === 'number' && errno !== 0 ? Math.abs(errno) : Errno.EIO;
}

/** Whether the kernel reconnects to this very log: it repeats the arguments of its first CTR. */
function isSame(served: Served, given: LogParameters): boolean {
  const { targetSectors, argumentText } = served.parameters;
  return given.targetSectors === targetSectors && given.argumentText === argumentText;
}

/** The most refusals that are kept. */
export const REFUSALS_MAX = 16;

/** The last logs that were refused. dmsetup prints no more than "Invalid argument". */
export class RecentRefusals {
  readonly #refusals: Refusal[] = [];

  get list(): readonly Refusal[] {
    return [...this.#refusals];
  }

  /** A kernel that reconnects in vain tries every 2 s, so a repeated refusal replaces the one before. */
  add(refusal: Refusal): void {
    const same = this.#refusals.findIndex(
      (other) =>
        other.uuid === refusal.uuid &&
        other.arguments === refusal.arguments &&
        other.message === refusal.message,
    );
    if (same >= 0) this.#refusals.splice(same, 1);
    else if (this.#refusals.length === REFUSALS_MAX) this.#refusals.shift();
    this.#refusals.push(refusal);
  }

  /** A log that was created, and whose mirror must not start. */
  addStart(uuid: string, message: string): void {
    this.add({ time: new Date().toISOString(), uuid, arguments: '', errno: Errno.EIO, message });
  }
}
