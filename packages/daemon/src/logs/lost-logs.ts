import { SYSTEM_ROOTS } from '@dmlog/block-device/internal';
import { allTables, type Dmsetup, parseMirrorLine } from '@dmlog/device-mapper';
import { anchoredMirror, devicesOf, isClustered, logUuidOf } from '@dmlog/device-mapper/internal';
import { mapperUuidsIn } from '@dmlog/mirrors/internal';
import { type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';

interface LostLogsInit {
  readonly run: Dmsetup;
  readonly hasCluster: boolean;
  /** Has the kernel repeat the requests around this sequence number that wait for an answer. */
  readonly askAgainAround: (seq: number) => void;
  readonly logger: Logger;
}

/**
 * Makes the kernel reconnect to the logs of labelled mirrors whose runtime state is lost. It does so only when it
 * has a request, and direct reads and hot writes cause none. Nothing would watch their legs meanwhile.
 */
export class LostLogs {
  readonly #init: LostLogsInit;
  /** The previous daemon may have left requests unanswered, whose numbers are lost too. */
  #mayOwe = false;

  constructor(init: LostLogsInit) {
    this.#init = init;
  }

  /** Call it once the logs of the previous daemon are restored. */
  start(isKnown: (uuid: string) => boolean): void {
    const lost = labelledUuids().filter((uuid) => !isKnown(uuid));
    this.#mayOwe = lost.length > 0;
    void this.#reconnect(lost);
  }

  /** The kernel has a request for an unknown log. It does not reconnect for a RESUME. */
  requested(view: FrameView): void {
    const { seq } = view;
    if (this.#mayOwe) setImmediate(() => this.#init.askAgainAround(seq));
    this.#mayOwe = false;
    if (view.type !== RequestType.RESUME) return;
    const resumed = view.uuidText();
    void this.#reconnect(labelledUuids().filter((uuid) => uuid === resumed));
  }

  async #reconnect(uuids: readonly string[]): Promise<void> {
    const { run, hasCluster, logger } = this.#init;
    if (uuids.length === 0) return;
    try {
      // The status of a mirror whose log is refused would never end.
      const servable = devicesOf(uuids, await allTables(run)).filter(({ lines }) => {
        const log = parseMirrorLine(lines[0] ?? '')?.log;
        return log !== undefined && (hasCluster || !isClustered(log));
      });
      await Promise.all(servable.map(({ name }) => run(['status', '--noflush', name])));
    } catch (error) {
      logger.warn(
        { uuids, err: error },
        'mirrors without runtime state are served from their next request on',
      );
    }
  }
}

const labelledUuids = (): string[] =>
  mapperUuidsIn(SYSTEM_ROOTS.sysfsRoot)
    .flatMap((uuid) => anchoredMirror(uuid) ?? [])
    .map(logUuidOf);
