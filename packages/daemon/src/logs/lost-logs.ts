import { SYSTEM_ROOTS } from '@dmlog/block-device/internal';
import { allTables, type Dmsetup, parseMirrorLine } from '@dmlog/device-mapper';
import { anchoredMirror, innerName, innerUuid, logUuidOf, parseDevices } from '@dmlog/device-mapper/internal';
import { hasMapperDevices, mapperUuidsIn } from '@dmlog/mirrors/internal';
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
 * Makes the kernel reconnect to disk logs whose runtime state is lost. It does so only when it
 * has a request, and direct reads and hot writes cause none. Nothing would watch their legs meanwhile.
 */
export class LostLogs {
  readonly #init: LostLogsInit;
  /** The previous daemon may have left requests unanswered, whose numbers are lost too. */
  #mayOwe = false;

  constructor(init: LostLogsInit) {
    this.#init = init;
  }

  /** Call it once the logs of the previous daemon are restored, with their uuids. */
  start(known: readonly string[]): void {
    this.#mayOwe = mayHaveLostLogs(known);
    if (this.#mayOwe) void this.#reconnect((uuid) => !known.includes(uuid));
  }

  /** The kernel has a request for an unknown log. It does not reconnect for a RESUME. */
  requested(view: FrameView): void {
    const { seq } = view;
    if (this.#mayOwe) setImmediate(() => this.#init.askAgainAround(seq));
    this.#mayOwe = false;
    if (view.type !== RequestType.RESUME || !hasMapperDevices(SYSTEM_ROOTS.sysfsRoot)) return;
    const resumed = view.uuidText();
    void this.#reconnect((uuid) => uuid === resumed);
  }

  async #reconnect(isLost: (uuid: string) => boolean): Promise<void> {
    const { run, hasCluster, logger } = this.#init;
    // The status of a mirror whose log is refused would never end.
    const types = hasCluster ? ['disk', 'clustered-disk'] : ['disk'];
    const hasLostLog = (line: string): boolean => {
      const log = parseMirrorLine(line)?.log;
      return log?.uuid !== undefined && isLost(log.uuid) && types.includes(log.type ?? '');
    };
    try {
      const lost = parseDevices(await allTables(run)).filter(
        ({ lines }) => lines.length > 0 && lines.every(hasLostLog),
      );
      await Promise.all(lost.map(({ name }) => run(['status', '--noflush', name])));
    } catch (error) {
      logger.warn({ err: error }, 'mirrors without runtime state are served from their next request on');
    }
  }
}

/**
 * Spares a restart the listing of all tables. In sysfs, only the anchor of a labelled mirror and the devices of
 * direct reads show their log.
 */
function mayHaveLostLogs(known: readonly string[]): boolean {
  if (known.length === 0) return hasMapperDevices(SYSTEM_ROOTS.sysfsRoot);
  const inner = new Set(known.map((uuid) => innerUuid(uuid, 'writes')));
  return mapperUuidsIn(SYSTEM_ROOTS.sysfsRoot).some((device) => {
    const mirror = anchoredMirror(device);
    if (mirror != null) return !known.includes(logUuidOf(mirror));
    return device.endsWith(innerName('', 'writes')) && !inner.has(device);
  });
}
