import type { LogStatus } from '@dmlog/control';
import type { LogRegistry } from '@dmlog/log';
import { Errno, type FrameView } from '@dmlog/protocol';
import { RefusedError } from '../devices/opened-store.js';
import type { Served } from '../requests/served.js';
import type { ReadDevices } from './read-devices.js';
import { ReadPath, type ReadPathInit } from './read-path.js';

export interface ReadPathsInit
  extends Pick<ReadPathInit, 'isPaused' | 'repairs' | 'hotRegionsMax' | 'onTickNeeded' | 'reply' | 'logger'> {
  readonly logs: LogRegistry<Served>;
  /** Called when the first mirror needs it. */
  readonly openReadAccess: () => ReadDevices | null;
}

/** The read paths of a daemon's mirrors, by the uuids of their logs. */
export class ReadPaths {
  readonly #init: ReadPathsInit;
  readonly #paths = new Map<string, ReadPath>();
  #mapper: ReadDevices | null = null;
  #isClosed = false;

  constructor(init: ReadPathsInit) {
    this.#init = init;
  }

  get isBusy(): boolean {
    return [...this.#paths.values()].some(({ isBusy }) => isBusy);
  }

  /** Call it before a log with direct reads is made or restored. @throws RefusedError */
  requireReadAccess(): ReadDevices {
    this.#mapper ??= this.#init.openReadAccess();
    if (this.#mapper !== null) return this.#mapper;
    throw new RefusedError(
      'direct reads need /dev/mapper/control and the addon of this package: load dm_mod, or install dmlog anew',
      Errno.EINVAL,
    );
  }

  /** Call it when a log of an earlier daemon was restored. */
  restored(served: Served): void {
    if (served.reads !== undefined) this.#pathOf(served.name.uuid);
  }

  /** For a log with direct reads: see {@link ReadPath.defers}. */
  defers(served: Served, view: FrameView, port: number): boolean {
    return this.#pathOf(served.name.uuid)?.defers(served, view, port) === true;
  }

  /** See {@link ReadPath.notDirect}. */
  async notDirect(uuid: string): Promise<void> {
    await this.#paths.get(uuid)?.notDirect();
  }

  readonly isDirect = (uuid: string): boolean => this.#paths.get(uuid)?.isDirect === true;

  readonly isStopped = (uuid: string): boolean => this.#paths.get(uuid)?.isStopped === true;

  /** See {@link ReadPath.checkHotWrites}. */
  async checkHotWrites(uuid: string): Promise<void> {
    await this.#pathOf(uuid)?.checkHotWrites();
  }

  statusOf(served: Served): Pick<LogStatus, 'reads' | 'hot'> {
    const path = this.#paths.get(served.name.uuid);
    return {
      ...(served.reads && { reads: path?.status ?? { path: 'unknown', legs: [], repairs: [] } }),
      ...(served.hot && { hot: path?.hotStatusOf(served) ?? { bytes: 0 } }),
    };
  }

  close(): void {
    this.#isClosed = true;
    for (const path of this.#paths.values()) path.close();
  }

  #pathOf(uuid: string): ReadPath | undefined {
    const known = this.#paths.get(uuid);
    return known !== undefined || this.#isClosed ? known : this.#open(uuid);
  }

  #open(uuid: string): ReadPath {
    const { logs } = this.#init;
    const path: ReadPath = new ReadPath({
      ...this.#init,
      uuid,
      mapper: this.requireReadAccess(),
      tables: () => logs.withUuid(uuid).filter(({ reads }) => reads !== undefined),
      onEnded: () => {
        path.close();
        this.#paths.delete(uuid);
      },
    });
    this.#paths.set(uuid, path);
    return path;
  }
}
