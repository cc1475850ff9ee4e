import { errorText } from '@dmlog/base';
import { completeLegsFirst, type Dmsetup, reloadMirrors } from '@dmlog/device-mapper';
import { mirrorNameOf } from '@dmlog/device-mapper/internal';
import { NO_TABLE_LOCK, type TableLock } from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';
import { withDaemonLock } from '../devices/table-lock.js';
import { isBeingReplaced } from '../failover/tables.js';

/**
 * A reload waits this long, because several logs may need one after the same event, or several nodes may die
 * together.
 */
export const RELOAD_DELAY_MS = 1000;
/** After a reload that failed, or could not be made, the next attempt comes this much later. */
export const RELOAD_RETRY_MS = 30_000;

const IS_BUSY =
  'is suspended, or a different table waits in it (dmsetup info), so another command is at work on it, or broke off (dmsetup resume, dmsetup clear)';
const AGAIN = `regions in doubt stay dirty until it is, and it is tried again in ${RELOAD_RETRY_MS / 1000} s`;

type ClearTable = (run: Dmsetup, uuid: string) => Promise<boolean>;

/** A log whose table may have to be reloaded. */
export interface Reloadable {
  readonly uuid: string;
  readonly wantsReload: boolean;
  /** Another node has to reload its table first. */
  readonly waitsForTurn?: boolean;
  /** The kernel has loaded another table with this log, and has not resumed it. */
  readonly hasWaitingTable?: boolean;
}

/**
 * Reloads tables of this node's mirrors, in the background. There are two reasons:
 *
 * - A node died. Its regions are copied only when all nodes have reloaded their tables (rule: in sync stays
 *   in sync).
 * - The daemon restarted without its state. It does not know what the kernel has marked, so a crash would
 *   have every region copied.
 *
 * One table is reloaded at a time, because each reload makes the kernel send requests to this very process.
 * The nodes of a log take turns, lowest id first.
 */
export class Reloader {
  readonly #run: Dmsetup;
  readonly #lock: TableLock;
  readonly #logger: Logger;
  readonly #clearOwnTable: ClearTable;
  readonly #notBefore = new WeakMap<Reloadable, number>();
  readonly #wanted = new Set<Reloadable>();
  #timer: NodeJS.Timeout | null = null;
  #busy = false;
  #current: Reloadable | null = null;
  #closed = false;

  /** @param clearOwnTable clears an inactive table that an earlier daemon has left. Returns whether there was one. */
  constructor(
    run: Dmsetup,
    logger: Logger,
    lock: TableLock = NO_TABLE_LOCK,
    clearOwnTable: ClearTable = async () => false,
  ) {
    this.#clearOwnTable = clearOwnTable;
    this.#lock = lock;
    this.#run = run;
    this.#logger = logger;
  }

  /** Schedules a reload of this node's table of the log. Cheap. */
  want(host: Reloadable): void {
    if (this.#wanted.has(host) || this.#closed) return;
    this.#wanted.add(host);
    this.#schedule();
  }

  /** There is a new reason for a reload, so an earlier attempt does not delay the next. */
  resetDelay(host: Reloadable): void {
    this.#notBefore.delete(host);
  }

  /** Whether this log's table is being reloaded. */
  isReloading(host: Reloadable): boolean {
    return this.#current === host;
  }

  close(): void {
    this.#closed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  #schedule(): void {
    if (this.#timer !== null || this.#busy || this.#closed || this.#wanted.size === 0) return;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      this.#busy = true;
      this.#reloadAll().finally(() => {
        this.#busy = false;
        this.#schedule();
      });
    }, RELOAD_DELAY_MS);
    this.#timer.unref();
  }

  async #reloadAll(): Promise<void> {
    for (const host of [...this.#wanted]) {
      if (!isTurnOf(host)) {
        // The turn changes only with a message of the group, upon which the host asks again.
        this.#wanted.delete(host);
        continue;
      }
      if (performance.now() < (this.#notBefore.get(host) ?? 0)) continue;
      this.#wanted.delete(host);
      this.#notBefore.set(host, performance.now() + RELOAD_RETRY_MS);
      this.#current = host;
      await this.#reload(host);
      this.#current = null;
      if (isTurnOf(host)) this.#wanted.add(host);
    }
  }

  async #reload(host: Reloadable): Promise<void> {
    const { uuid } = host;
    try {
      const run = this.#run;
      const reload = () => reloadMirrors(run, uuid, (lines, name) => completeLegsFirst(run, name, lines));
      const mirrors = await withDaemonLock(this.#lock, this.#logger, uuid, async (isLate) => {
        // The holder of the lock may have replaced the table, and a suspend fails writes that the next one keeps waiting.
        if (!host.wantsReload) {
          this.resetDelay(host);
          return null;
        }
        if (isLate && (await isBeingReplaced(run, host))) return null;
        const found = await reload();
        const isBlocked = found.some(({ outcome }) => outcome === 'at-work');
        return isBlocked && (await this.#clearOwnTable(run, uuid)) ? reload() : found;
      });
      if (mirrors === null) return;
      if (mirrors.length === 0) throw new Error(`no mirror has a log of this uuid`);
      for (const { name, outcome } of mirrors) {
        const about = { uuid, mirror: mirrorNameOf(name) };
        if (outcome === 'reloaded') this.#logger.info(about, 'table reloaded');
        else if (outcome === 'at-work')
          this.#logger.warn(about, `table not reloaded: ${name} ${IS_BUSY}; ${AGAIN}`);
      }
      const failed = mirrors.find(({ outcome }) => outcome === 'failed');
      if (failed !== undefined) throw failed.error;
    } catch (error) {
      this.#logger.error(
        { uuid, err: error },
        `the table of a mirror has to be reloaded, which failed: ${errorText(error)}; ${AGAIN}; by hand: dmlogctl refresh ${uuid}`,
      );
    }
  }
}

/** Whether this node's table needs a reload, and no other node comes first. */
const isTurnOf = (host: Reloadable): boolean => host.wantsReload && host.waitsForTurn !== true;
