import { errorText, forEachLimited } from '@dmlog/base';
import type { LogName, LogRegistry } from '@dmlog/log';
import { LifecycleError } from '../base/errors.js';
import type { Logger } from '../base/logging.js';
import { closeStore } from '../devices/opened-store.js';
import type { Served } from '../requests/served.js';
import type { RuntimeFile } from '../state/runtime-file.js';
import { type RuntimeState, stateNotUsed } from '../state/runtime-state.js';
import type { ClusterService } from './cluster-service.js';
import { blocksProblem, isKeyOf, keyOf, type LogFactory } from './log-factory.js';
import { Preparation } from './preparation.js';

export interface LogRestorerInit {
  readonly factory: LogFactory;
  /** The logs that are served. */
  readonly logs: LogRegistry<Served>;
  /** What outlives this process. Null: nothing does, and no log is found. */
  readonly state: RuntimeState | null;
  readonly cluster: Pick<ClusterService, 'logs' | 'prepare'> | null;
  /** Called for each restored log, which may want ticks. */
  readonly onRestored: (served: Served) => void;
  readonly logger: Logger;
}

/**
 * Restores the logs that the previous daemon served, each exactly as it was (rule: a restart forgets
 * nothing).
 */
export class LogRestorer {
  readonly #init: LogRestorerInit;
  readonly #preparation: Preparation;
  /** Runtime files that {@link restoreAll} has not begun with, by log name. */
  readonly #queued = new Map<string, RuntimeFile>();
  /** The logs that are being restored, by name. */
  readonly #underWay = new Map<string, Promise<void>>();
  /** The files, by log name, of the previous daemon's logs that are not served, or not yet. */
  readonly #unserved = new Map<string, RuntimeFile>();
  /** The uuids for which the previous daemon had several logs. */
  readonly #reloaded = new Set<string>();

  constructor(init: LogRestorerInit) {
    this.#init = init;
    this.#preparation = new Preparation(init.factory, init.logger);
  }

  /**
   * Does most of the work of {@link restoreAll} and of joining groups while another daemon still serves the
   * logs. Rejects with a {@link LifecycleError} `ERR_HANDOVER` if this daemon could not find them.
   */
  async prepare(): Promise<void> {
    const files = this.#peek();
    const clustered = files.filter((file) => this.#isClustered(file));
    await Promise.all([
      this.#init.cluster?.prepare(clustered.map(({ identity: { uuid } }) => uuid)),
      this.#preparation.open(files),
    ]);
    this.#preparation.warmUp(files);
  }

  /**
   * Resolves when all logs were tried, and never rejects. A log that was not found is unknown at the kernel's
   * next request. The reconnect then tries once more.
   */
  async restoreAll(): Promise<void> {
    const files = this.#found();
    const seen = new Set<string>();
    for (const file of files) {
      (seen.has(file.identity.uuid) ? this.#reloaded : seen).add(file.identity.uuid);
      this.#unserved.set(keyOf(file.identity), file);
      this.#queued.set(keyOf(file.identity), file);
    }
    await forEachLimited(files, ({ identity }) => this.settled(identity));
    this.#init.cluster?.logs.restored(new Set(this.unserved));
    this.#preparation.close();
  }

  /** Tries once more to restore this log, whose device may be there by now. Never rejects. */
  async restoreNamed(name: LogName): Promise<void> {
    const pending = this.pending(name);
    if (pending !== null) return pending;
    const file = this.#init.state?.find(name) ?? null;
    if (file !== null) await this.#restoreOnce(file);
  }

  /** Resolves when no attempt to restore this log is pending. */
  async settled(name: LogName): Promise<void> {
    await this.pending(name);
  }

  /**
   * Resolves when the attempt to restore this log has ended. Null if no attempt is due. A log that is asked
   * for leaves the queue, so it does not wait for the devices of others. The promise never rejects.
   */
  pending(name: LogName): Promise<void> | null {
    return this.#pending(keyOf(name));
  }

  #pending(key: string): Promise<void> | null {
    const file = this.#queued.get(key);
    if (file === undefined) return this.#underWay.get(key) ?? null;
    this.#queued.delete(key);
    return this.#restoreOnce(file);
  }

  /** As {@link pending}, for all tables with this uuid. */
  pendingTables(uuid: string): Promise<unknown> | null {
    const keys = [...this.#queued.keys(), ...this.#underWay.keys()].filter((key) => isKeyOf(uuid, key));
    const attempts = keys.map((key) => this.#pending(key));
    return attempts.length === 0 ? null : Promise.all(attempts);
  }

  /**
   * Uuids of logs whose mirrors wait for this daemon although it does not serve them: a device is missing, or
   * the daemon started a moment ago.
   */
  get unserved(): string[] {
    return [...this.#unserved.values()].map(({ identity }) => identity.uuid);
  }

  /**
   * No mirror holds this log device, so the unserved logs on it are gone. Once a new mirror holds it, the next daemon
   * would restore them beside that mirror's log.
   */
  discardUnservedOn(device: string): void {
    for (const [key, file] of this.#unserved) {
      if (file.identity.device !== device || this.#queued.has(key) || this.#underWay.has(key)) continue;
      this.#unserved.delete(key);
      file.discard();
    }
  }

  #isClustered({ identity }: RuntimeFile): boolean {
    try {
      return this.#init.factory.parse(identity.constructorText).clustered;
    } catch {
      // The reason is logged when the log is to be served.
      return false;
    }
  }

  #found(): RuntimeFile[] {
    try {
      return this.#init.state?.found() ?? [];
    } catch (error) {
      this.#init.logger.error(
        { err: error },
        'the logs of the daemon before this one cannot be listed: none is found again, so core logs copy everything, and all regions of disk logs are dirty until their mirrors are suspended',
      );
      return [];
    }
  }

  #peek(): RuntimeFile[] {
    try {
      return this.#init.state?.peek() ?? [];
    } catch (cause) {
      throw new LifecycleError('ERR_HANDOVER', `the daemon before this one serves on: ${errorText(cause)}`, {
        cause,
      });
    }
  }

  #restoreOnce(file: RuntimeFile): Promise<void> {
    const key = keyOf(file.identity);
    const restoring = this.#restore(file).catch((error: unknown) => {
      const { uuid } = file.identity;
      this.#init.logger.error(
        { uuid, err: error },
        'a log of the daemon before this one cannot be served yet: writes to its mirror wait, and it is tried again when the kernel asks',
      );
    });
    this.#underWay.set(key, restoring);
    return restoring.finally(() => this.#underWay.delete(key));
  }

  async #restore(file: RuntimeFile): Promise<void> {
    const { factory, logs, logger } = this.#init;
    const { identity } = file;
    const { uuid, luidLow, luidHigh, reconnected } = identity;
    const name: LogName = { uuid, luidLow, luidHigh };
    const parameters = factory.parse(identity.constructorText);
    // The device is opened by number, if it has one. The kernel holds that device, while a path may lead
    // elsewhere by now.
    const opened =
      this.#preparation.take(identity) ??
      (await factory.open(
        name,
        parameters.device === null ? parameters : { ...parameters, device: identity.device },
        true,
      ));
    const parts = factory.partsOf(name, parameters, opened, reconnected);
    const served = blocksProblem(parts, file) ?? factory.kindOf(parameters).restore({ ...parts, file });
    this.#unserved.delete(keyOf(name));
    if (typeof served === 'string') {
      file.discard();
      closeStore(opened);
      return this.#warnNotUsed(file, served);
    }
    // While no daemon ran, a DTR failed once and was not repeated.
    if (opened?.held === false && served.log.state !== 'constructed') {
      served.discard();
      return this.#warnNotUsed(file, 'no mirror holds its device any more');
    }
    const forget = (): void => {
      logs.remove(name);
      served.discard();
      logger.info({ uuid }, 'log discarded: its table was replaced while no daemon ran');
    };
    const isInDoubt = this.#reloaded.has(uuid) && served.awaitProofOfTable?.(forget) === true;
    if (!isInDoubt) await served.restoreImage?.(opened?.holder);
    logs.add(name, served)?.close();
    const { state, inSyncCount, regionCount, dirtyCount } = served.log.summary();
    logger.info(
      { uuid, state, inSync: inSyncCount, regions: regionCount, dirty: dirtyCount },
      'log found again as it was',
    );
    this.#init.onRestored(served);
  }

  #warnNotUsed({ identity, path }: RuntimeFile, problem: string): void {
    this.#init.logger.warn({ uuid: identity.uuid, path, problem }, stateNotUsed(problem));
  }
}
