import { errorText, SECTOR_BYTES } from '@dmlog/base';
import type { HotStatus } from '@dmlog/control/internal';
import { type Dmsetup, hasLostWrites, parseMirrorStatus } from '@dmlog/device-mapper';
import { hotRangesOf, innerUuid, loadTable, resumeCommand, routesLines } from '@dmlog/device-mapper/internal';
import type { LogParameters } from '@dmlog/log';
import { mergeRuns, type RegionRuns, regionsIn } from '@dmlog/log/internal';
import { type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import type { DeviceKey, InspectedDevice } from '../devices/mapper-control.js';
import type { Served } from '../requests/served.js';
import { BusyExtents, WINDOW_MS } from './busy-extents.js';
import { HotState } from './hot-state.js';

/** The poll interval while marks are on their way to stable media. */
const WARMING_MS = 10;
/** The delay after a reload that failed. */
const RETRY_MS = 1000;

/** A shell whose `isAlone` is false while a command of an earlier daemon may still come. */
interface Shell {
  readonly run: Dmsetup;
  isAlone(): boolean;
  close(): void;
}

export interface HotPathInit {
  readonly uuid: string;
  readonly mapper: {
    inspect(key: DeviceKey): Promise<InspectedDevice | null>;
    status(key: DeviceKey): Promise<readonly string[]>;
    watch?(key: DeviceKey, onEvent: () => void): () => void;
    writeCount(deviceNumber: string): Promise<number>;
    queueTraits(deviceNumber: string): Promise<string>;
    openShell(uuid: string, role: 'routes'): Shell;
  };
  /** The logs of the mirror's tables. */
  readonly tables: () => readonly Served[];
  /** The most regions of this size that may be hot. */
  readonly hotRegionsMax: (regionBytes: number) => number;
  readonly onTickNeeded: () => void;
  /** The routing device was reloaded, or a hot write may have failed. */
  readonly onPollDue: () => void;
  readonly logger: Logger;
}

/** The result of one poll. */
export interface HotSample {
  /** The routing device. Null: there is none. */
  readonly routes: InspectedDevice | null;
  /** No command for it was under way. */
  readonly isAtRest: boolean;
  /** Legs that have failed a hot write. Null: the read device is gone, and its letters with it. */
  readonly failed: readonly string[] | null;
  readonly writeCount: number;
}

export interface InnerPair {
  readonly reads: InspectedDevice | null;
  readonly writes: InspectedDevice | null;
}

/**
 * Performs the steps of {@link HotState} for one mirror. The read path owns the read device, and calls this
 * class at each poll. Commands run in a shell of their own: they wait for hot writes that a mirror holds, and
 * those wait for the read path.
 */
export class HotPath {
  readonly #init: HotPathInit;
  readonly #state = new HotState();
  readonly #keys: Record<'reads' | 'routes', DeviceKey>;
  #shell: Shell | null = null;
  #busy: BusyExtents | null = null;
  #window = { endMs: 0, writeCount: 0 };
  /** The routed regions at the last poll. */
  #routed: RegionRuns = [];
  #obstacle: string | null = null;
  #hasRoutes = true;
  #areTraitsDue = true;
  /** The routing device takes other kinds of requests than the mirror. Without a write cache it drops FUA. */
  #hasOtherTraits = false;
  /** The log that was notified of the failure that the read device shows. */
  #reported: { readonly served: Served; readonly needsLetters: boolean } | null = null;
  /** Ends the watch of the read device. Undefined: nothing is hot. */
  #unwatch: (() => void) | undefined;
  #isReloading = false;
  #isSettled = false;
  #isClosed = false;
  #failure: { readonly text: string; readonly untilMs: number } | null = null;

  constructor(init: HotPathInit) {
    this.#init = init;
    const keyOf = (role: 'reads' | 'routes'): DeviceKey => ({ uuid: innerUuid(init.uuid, role) });
    this.#keys = { reads: keyOf('reads'), routes: keyOf('routes') };
  }

  /** See {@link HotState}. */
  get state(): Pick<HotState, 'isCold' | 'areMarksKept'> {
    return this.#state;
  }

  /**
   * A leg has failed a hot write, and is about to be dropped. The read device keeps its table until then: it
   * holds that write, and its letters are all that tells the next daemon which leg it was.
   */
  get needsLetters(): boolean {
    return this.#reported?.needsLetters === true && this.#reported.served.log.state === 'live';
  }

  /** The routing device's live table had hot extents at the last poll. */
  get isRouted(): boolean {
    return this.#routed.length > 0;
  }

  /** The routing device has the length and the traits of the mirror. */
  get isSettled(): boolean {
    return this.#isSettled && !this.#areTraitsDue && !this.#isReloading;
  }

  statusOf({ parameters }: Served): HotStatus {
    const { regionSizeSectors, targetSectors } = parameters;
    const why = this.#failure?.text ?? this.#obstacle;
    const sectors = Math.min(targetSectors, regionsIn(this.#routed) * regionSizeSectors);
    return { bytes: sectors * SECTOR_BYTES, ...(why === null ? {} : { why }) };
  }

  /** Counts the marks of a request. */
  countMarks(view: FrameView): void {
    const busy = this.#busy;
    if (busy === null || (view.type !== RequestType.MARK_REGION && view.type !== RequestType.FLUSH)) return;
    for (let i = 0; i < view.regionCount; i++) busy.marked(view.region(i));
  }

  /** The mirror is suspended or resumed, and the read device is not open. */
  tableChanges(): void {
    this.#state.giveUp();
    this.#areTraitsDue = true;
    this.#keep([]);
  }

  /** Call it after the read device was inspected: the letters of a suspended table are final. */
  async sample({ reads, writes }: InnerPair): Promise<HotSample> {
    const { mapper, tables, uuid } = this.#init;
    const isWanted = tables().some(({ hot }) => hot !== undefined);
    if (isWanted && !this.#isClosed) this.#shell ??= mapper.openShell(uuid, 'routes');
    const isAtRest = !this.#isReloading && !this.#isClosed && this.#shell?.isAlone() === true;
    const routes = isWanted || this.#hasRoutes ? await mapper.inspect(this.#keys.routes) : null;
    this.#hasRoutes = routes !== null;
    if (routes !== null && !this.#isClosed) this.#shell ??= mapper.openShell(uuid, 'routes');
    const failed = isWanted || routes !== null ? await this.failedLegs() : [];
    if (routes === null || reads === null || writes === null)
      return {
        routes,
        isAtRest: routes === null && (isAtRest || this.#shell === null),
        failed,
        writeCount: 0,
      };
    const compared = this.#areTraitsDue && isAtRest && !writes.isSuspended ? [routes, writes] : [];
    if (compared.length > 0) this.#areTraitsDue = false;
    const [own, mirrors] = await Promise.all(
      compared.map((device) => mapper.queueTraits(device.deviceNumber)),
    );
    this.#hasOtherTraits ||= own !== mirrors;
    const writeCount = this.#state.isCold
      ? this.#window.writeCount
      : await mapper.writeCount(reads.deviceNumber);
    return { routes, isAtRest, failed, writeCount };
  }

  /** The legs that have failed a hot write under the live table of the read device. Null: it is gone. */
  async failedLegs(): Promise<string[] | null> {
    const [line] = await this.#init.mapper.status(this.#keys.reads);
    if (line === undefined) return null;
    return (parseMirrorStatus(line)?.legs ?? []).filter(hasLostWrites).map(({ device }) => device);
  }

  /** Reports these legs to the live log. The log of a later table does not get the same report. */
  reportFailed(failed: readonly string[]): void {
    const served = this.#reported?.served ?? this.#live;
    if (failed.length === 0 || served?.log.state !== 'live') return;
    this.#reported = { served, needsLetters: served.hot?.legsFailed(failed) === true };
  }

  /** Applies the result of a poll. `reads`: whether the read device lets writes reach the legs. */
  observe(sample: HotSample, { writes }: InnerPair, reads: 'open' | 'closed' | 'unknown'): void {
    const failed = sample.failed ?? [];
    if (sample.failed === null && this.#state.mayBeHot) this.#live?.hot?.outcomeUnknown();
    if (failed.length === 0) this.#reported = null;
    this.reportFailed(failed);
    const regionSectors = (this.#live ?? this.#init.tables()[0])?.parameters.regionSizeSectors ?? 1;
    this.#routed = mergeRuns(
      hotRangesOf(sample.routes?.lines ?? [], writes?.deviceNumber ?? '').map(([from, to]) => [
        Math.floor(from / regionSectors),
        Math.ceil(to / regionSectors),
      ]),
    );
    this.#state.observe(sample.isAtRest ? this.#routed : null, reads);
    this.#watch(this.isRouted && !this.#isClosed);
  }

  /**
   * Takes the next step. Returns the delay until the next poll.
   *
   * @param readsObstacle why the read device cannot take hot writes, or null.
   */
  advance(sample: HotSample, { reads, writes }: InnerPair, readsObstacle: string | null): number {
    const live = this.#live;
    const { routes } = sample;
    if (live === undefined || reads === null || writes === null) return Number.POSITIVE_INFINITY;
    const { parameters, hot } = live;
    const regionsMax = this.#init.hotRegionsMax(parameters.regionSizeSectors * SECTOR_BYTES);
    this.#obstacle =
      hot === undefined || routes === null
        ? 'its devices are half made: dmlogctl adjust puts them in order'
        : (hot.obstacle() ?? readsObstacle ?? (regionsMax > 0 ? null : 'the settings allow no hot region'));
    if (this.#obstacle !== null) this.#busy = null;
    else if (this.#busy?.regionsMax !== regionsMax || this.#busy.regionCount !== parameters.regionCount)
      this.#busy = new BusyExtents(parameters.regionCount, regionsMax);
    // While a leg is being dropped no write moves, and commands for the routing device would only delay that.
    const isReady =
      sample.isAtRest && !this.needsLetters && performance.now() >= (this.#failure?.untilMs ?? 0);
    if (isReady) this.#failure = null;
    this.#isSettled = isReady && routes !== null && !this.#hasOtherTraits && !isOutdated(routes, parameters);
    const { keep, route } = this.#state.step({
      routed: isReady ? this.#routed : null,
      isOutdated: routes !== null && !this.#isSettled,
      isAllowed: this.#obstacle === null,
      isDurable: hot?.isDurable === true,
      chosen: isReady && !this.#state.isWarming ? this.#choose(sample.writeCount) : null,
    });
    if (keep !== null) this.#keep(keep);
    if (route !== null && routes !== null) {
      const { regionSizeSectors: size, targetSectors } = parameters;
      const devices = { reads: reads.deviceNumber, writes: writes.deviceNumber };
      const hotSectors = route.map(([from, to]) => [from * size, to * size] as const);
      void this.#reload(routes, routesLines(targetSectors, devices, hotSectors));
    }
    if (this.#state.isWarming) return WARMING_MS;
    return this.#state.isCold && this.#busy?.isWritten !== true ? Number.POSITIVE_INFINITY : WINDOW_MS;
  }

  close(): void {
    this.#isClosed = true;
    this.#watch(false);
    this.#shell?.close();
  }

  get #live(): Served | undefined {
    return this.#init.tables().find(({ log }) => log.state === 'live');
  }

  #watch(isWanted: boolean): void {
    if (!isWanted) this.#unwatch?.();
    this.#unwatch = isWanted
      ? (this.#unwatch ?? this.#init.mapper.watch?.(this.#keys.reads, this.#init.onPollDue))
      : undefined;
  }

  #choose(writeCount: number): RegionRuns | null {
    const nowMs = performance.now();
    const { endMs, writeCount: before } = this.#window;
    if (this.#busy === null || nowMs < endMs) return null;
    // A timer may come a little early.
    this.#window = { endMs: nowMs + 0.9 * WINDOW_MS, writeCount };
    return this.#busy.choose(this.#routed, Math.max(0, writeCount - before));
  }

  #keep(runs: RegionRuns): void {
    const { tables, onTickNeeded } = this.#init;
    for (const { log, hot } of tables()) {
      if (log.state === 'live' || (log.state === 'suspended' && runs.length === 0)) hot?.keepHot(runs);
      if (log.needsTick) onTickNeeded();
    }
  }

  /** The resume waits for the writes under way, and switches the table in one step. */
  async #reload(routes: InspectedDevice, lines: readonly string[]): Promise<void> {
    const { uuid, logger, onPollDue } = this.#init;
    const { run } = this.#shell as Shell;
    this.#isReloading = true;
    this.#hasOtherTraits = false;
    try {
      await loadTable(run, routes, lines);
      // The next daemon knows nothing of this table's marks.
      if (!this.#isClosed) await run(resumeCommand(routes.name));
    } catch (error) {
      const text = `its hot extents cannot be changed: ${errorText(error)}`;
      this.#failure = { text, untilMs: performance.now() + RETRY_MS };
      this.#areTraitsDue = true;
      // A mirror that is removed takes its inner devices along.
      logger[this.#live === undefined ? 'debug' : 'warn']({ uuid, err: error }, `${text}; it is tried again`);
    }
    this.#isReloading = false;
    onPollDue();
  }
}

/**
 * The routing device has another length than the mirror, or an inactive table for which no marks are kept.
 */
function isOutdated({ lines, hasInactive }: InspectedDevice, { targetSectors }: LogParameters): boolean {
  const [from, length] = (lines.at(-1) ?? '').split(' ');
  return hasInactive === true || Number(from) + Number(length) !== targetSectors;
}
