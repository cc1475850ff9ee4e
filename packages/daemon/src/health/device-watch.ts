import { type DeviceSample, type ReadAttributes, sampleDevice } from '@dmlog/block-device/internal';
import type { DeviceFault, LogStatus } from '@dmlog/control';
import { faultSentence } from '@dmlog/control/internal';
import type { Logger } from '../base/logging.js';
import { type MirrorDevices, MirrorTables, type ReadTable } from '../devices/mirror-tables.js';
import type { Served } from '../requests/served.js';
import { nextStalls, type Stalls, whyGone, whyHanging } from './judge.js';

/** A resync counts as stalled if no region has come into sync for so long. */
export const RESYNC_STALL_MS = 30_000;

/** What is needed of a log. */
export type WatchedLog = Pick<Served, 'name' | 'device' | 'dmName' | 'watchEvents'> & {
  readonly log: { summary(): { state: string; inSyncCount: number; regionCount: number } };
};

/** The part of a log's status that comes from {@link DeviceWatch}. */
export type LogHealth = Pick<LogStatus, 'deviceFaults' | 'resyncStalledSeconds'>;

type Place = Pick<DeviceFault, 'role' | 'device'>;

const keyOf = ({ role, device }: Place): string => `${role} ${device}`;

/** The mirror itself is watched, too: some targets hold requests without counting them as in flight. */
function placesOf(mirror: MirrorDevices | undefined, logDevice: string | null): Place[] {
  if (mirror === undefined) return [];
  return [
    ...mirror.legs.map((device) => ({ role: 'leg', device })),
    ...(logDevice === null ? [] : [{ role: 'log', device: logDevice }]),
    { role: 'mirror', device: mirror.device },
  ];
}

/** Those of these legs and log devices that are gone now. One sample cannot show whether a device hangs. */
export async function goneDevices(
  places: readonly Pick<DeviceFault, 'role' | 'device'>[],
  sysfsRoot: string,
): Promise<DeviceFault[]> {
  const faults: DeviceFault[] = [];
  for (const place of places) {
    const sample = await sampleDevice(place.device, sysfsRoot);
    const why = whyGone(sample);
    if (why !== null)
      faults.push({ ...place, name: sample.name, kind: 'gone', why, since: new Date().toISOString() });
  }
  return faults;
}

/** Notices legs and log devices that are gone or hang, and stalled resyncs. It changes nothing. */
export class DeviceWatch {
  readonly #tables: MirrorTables;
  readonly #sysfsRoot: string;
  readonly #logger: Logger;
  readonly #read: ReadAttributes | undefined;
  #stalls: Stalls = new Map();
  /** By place. A removed disk keeps the name that it had. */
  #names = new Map<string, string>();
  #health = new Map<WatchedLog, LogHealth>();
  readonly #resyncs = new WeakMap<WatchedLog, { readonly inSyncCount: number; readonly sinceMs: number }>();

  constructor(readTable: ReadTable, sysfsRoot: string, logger: Logger, read?: ReadAttributes) {
    this.#tables = new MirrorTables(readTable, sysfsRoot);
    this.#sysfsRoot = sysfsRoot;
    this.#logger = logger;
    this.#read = read;
  }

  /** As of the last poll. */
  healthOf(served: WatchedLog): LogHealth {
    return this.#health.get(served) ?? {};
  }

  /** @param nowMs a monotonic clock. */
  async poll(all: readonly WatchedLog[], nowMs: number): Promise<void> {
    const logs = all.filter(({ log }) => log.summary().state !== 'constructed');
    const tables = await this.#tables.find(logs.map(({ name }) => name.uuid));
    for (const served of logs) {
      const mirror = tables.get(served.name.uuid);
      if (mirror?.hidesFailures === true) served.watchEvents?.(mirror.device);
    }
    const places = new Map(
      logs.map((served) => [served, placesOf(tables.get(served.name.uuid), served.device)]),
    );
    const samples = new Map<string, DeviceSample>();
    for (const place of [...places.values()].flat()) {
      const key = keyOf(place);
      if (!samples.has(key)) samples.set(key, await this.#sample(place));
    }
    this.#names = new Map([...samples].map(([key, { name }]) => [key, name]));
    this.#stalls = nextStalls(this.#stalls, [...samples.values()], nowMs);
    const health = new Map<WatchedLog, LogHealth>();
    for (const [served, own] of places) {
      const faults = own.flatMap(
        (place) => this.#faultOf(place, samples.get(keyOf(place)) as DeviceSample, nowMs) ?? [],
      );
      const causes = faults.filter(({ role }) => role !== 'mirror');
      const deviceFaults = (causes.length > 0 ? causes : faults).map((fault) => this.#dated(served, fault));
      health.set(served, { deviceFaults, ...this.#resyncOf(served, nowMs) });
    }
    this.#health = health;
  }

  async #sample(place: Place): Promise<DeviceSample> {
    // Of the mirror itself only requests count. The log's state tells whether it is suspended.
    if (place.role === 'mirror')
      return { ...(await sampleDevice(place.device, this.#sysfsRoot, 0, this.#read)), state: '' };
    const sample = await sampleDevice(place.device, this.#sysfsRoot, undefined, this.#read);
    return { ...sample, name: sample.name || (this.#names.get(keyOf(place)) ?? '') };
  }

  #faultOf(place: Place, sample: DeviceSample, nowMs: number): Omit<DeviceFault, 'since'> | null {
    const gone = whyGone(sample);
    const why = gone ?? whyHanging(sample, this.#stalls, nowMs);
    return why === null ? null : { ...place, name: sample.name, kind: gone === null ? 'hangs' : 'gone', why };
  }

  /** A fault keeps the time at which it was first seen, and is logged then. */
  #dated(served: WatchedLog, found: Omit<DeviceFault, 'since'>): DeviceFault {
    const known = this.healthOf(served).deviceFaults?.find(
      ({ device, kind }) => device === found.device && kind === found.kind,
    );
    const fault = { ...found, since: known?.since ?? new Date().toISOString() };
    const { uuid } = served.name;
    if (known === undefined) this.#logger.warn({ uuid }, faultSentence(fault, served.dmName ?? uuid));
    return fault;
  }

  #resyncOf(served: WatchedLog, nowMs: number): LogHealth {
    const { state, inSyncCount, regionCount } = served.log.summary();
    const last = this.#resyncs.get(served);
    if (state !== 'live' || inSyncCount >= regionCount) this.#resyncs.delete(served);
    else if (last?.inSyncCount !== inSyncCount) this.#resyncs.set(served, { inSyncCount, sinceMs: nowMs });
    else if (nowMs - last.sinceMs >= RESYNC_STALL_MS)
      return { resyncStalledSeconds: Math.floor((nowMs - last.sinceMs) / 1000) };
    return {};
  }
}
