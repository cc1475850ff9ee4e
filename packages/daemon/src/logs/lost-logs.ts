import { SYSTEM_ROOTS } from '@dmlog/block-device/internal';
import {
  allTables,
  type Dmsetup,
  type LiveDevice,
  type MirrorLine,
  parseMirrorLine,
} from '@dmlog/device-mapper';
import {
  anchoredMirror,
  innerName,
  innerUuid,
  isClustered,
  isLabelled,
  logUuidOf,
  parseDevices,
} from '@dmlog/device-mapper/internal';
import { hasMapperDevices, mapperUuidsIn } from '@dmlog/mirrors/internal';
import { type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import { closeStore } from '../devices/opened-store.js';
import type { Served } from '../requests/served.js';
import { refuseLongText } from './ctr-checks.js';
import type { LogFactory } from './log-factory.js';

interface LostLogsInit {
  readonly run: Dmsetup;
  readonly hasCluster: boolean;
  readonly factory: Pick<LogFactory, 'parse' | 'openUnshared'>;
  /** Has the kernel repeat the requests around this sequence number that wait for an answer. */
  readonly askAgainAround: (seq: number) => void;
  readonly logger: Logger;
}

/** False: the mirror may have a live table beside this one, whose log is lost. */
export const isOfResumedTable = ({ log, awaitsReconnect }: Served): boolean =>
  log.state !== 'constructed' && awaitsReconnect !== true;

/**
 * Makes the kernel reconnect to logs whose runtime state is lost. It does so only when it has a request. Direct
 * reads, hot writes and writes that it holds cause none. Nothing would watch their legs meanwhile.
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
    const { run, logger } = this.#init;
    const reconnect = async ({ name, lines }: Pick<LiveDevice, 'name' | 'lines'>): Promise<void> => {
      const mirror = lines.length === 1 ? parseMirrorLine(lines[0] as string) : null;
      if (mirror?.log.uuid !== undefined && isLost(mirror.log.uuid) && (await this.#canServe(mirror)))
        await run(['status', '--noflush', name]);
    };
    try {
      await Promise.all(parseDevices(await allTables(run)).map(reconnect));
    } catch (error) {
      logger.warn({ err: error }, 'mirrors without runtime state are served from their next request on');
    }
  }

  /** The status of a mirror whose log is refused would never end, and would keep its table from being replaced. */
  async #canServe({ lengthSectors, log }: MirrorLine): Promise<boolean> {
    const { hasCluster, factory } = this.#init;
    if (isClustered(log) && !hasCluster) return false;
    if (isLabelled(log)) return true;
    const text = [lengthSectors, log.type, ...log.args].join(' ');
    try {
      refuseLongText(text);
      const parameters = factory.parse(text);
      if (parameters.device !== null) closeStore(await factory.openUnshared(parameters, true));
      return true;
    } catch {
      return false;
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
