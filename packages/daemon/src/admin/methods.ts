import { POLL_MS, sleep } from '@dmlog/base';
import { ControlError, type DaemonStatus, type LogRegions } from '@dmlog/control';
import { EventWatch, MAP_CELLS_MAX } from '@dmlog/control/internal';
import { Identity } from '@dmlog/legs/internal';
import { type DirtyLog, DiskLog } from '@dmlog/log';
import { RequestType } from '@dmlog/protocol';
import * as z from 'zod';
import { newPermit } from '../devices/table-permits.js';
import { hotCountOf, lazyCountOf, setLazyClear } from '../logs/lazy-clear.js';
import { LEGS_BY_HAND, type MirrorChanges, type Served } from '../requests/served.js';
import { LATENCY_BOUNDS_SECONDS, requestTotals } from '../requests/statistics.js';
import { type ControlMethod, ControlStream } from './control-server.js';
import type { DaemonAdmin } from './daemon-admin.js';
import { SettingsChange } from './live-settings.js';
import { luidOf } from './log-status.js';
import { regionMap } from './region-map.js';

/** How long a flush waits for the legs and the log device by default. */
export const FLUSH_MS_DEFAULT = 10_000;

/** A log by uuid, luid or device-mapper name. */
const LogRef = z.string().min(1).max(256);
/** `major:minor` on this node. */
const DeviceNumber = z.string().regex(/^\d+:\d+$/);

const RegionsParams = z.strictObject({
  log: LogRef,
  from: z.number().int().min(0).default(0),
  to: z.number().int().min(0).optional(),
  cells: z.number().int().min(1).max(MAP_CELLS_MAX).default(1024),
});
const LogParams = z.strictObject({ log: LogRef });
const FlushParams = z.strictObject({
  log: LogRef.optional(),
  timeoutMs: z.number().int().min(1).max(600_000).default(FLUSH_MS_DEFAULT),
});
/** Regions that are made dirty in one turn of the event loop. */
const DISTRUST_REGIONS_MAX = 1 << 20;
const DistrustParams = z.strictObject({
  log: LogRef,
  /** First and last region of each run. */
  regions: z
    .array(z.tuple([z.number().int().min(0), z.number().int().min(0)]))
    .min(1)
    .max(1024),
  /** Of a clustered or labelled mirror: the leg that the caller takes for the first. */
  source: DeviceNumber.optional(),
});
const FencedParams = z.strictObject({ node: z.number().int().min(1) });
const LegsParams = z.strictObject({
  log: LogRef,
  add: DeviceNumber.optional(),
  first: DeviceNumber.optional(),
  remove: Identity.optional(),
  isNew: z.boolean().optional(),
  loseWrites: z.boolean().default(false),
});
const GrowParams = z.strictObject({ log: LogRef, sectors: z.number().int().min(1) });
const LegParams = z.strictObject({ log: LogRef, leg: Identity });
const RewrittenParams = z.strictObject({ log: LogRef, leg: DeviceNumber, sectors: z.number().int().min(1) });
const TypeName = z.enum(Object.keys(RequestType) as [keyof typeof RequestType]);
const TraceParams = z.strictObject({ log: LogRef.optional(), types: z.array(TypeName).min(1).optional() });

/** The methods of the control socket besides `status` and `metrics`. */
export function operatorMethods(
  daemon: DaemonAdmin,
  status: () => DaemonStatus,
): Record<string, ControlMethod> {
  return {
    requests: () => ({ boundsSeconds: LATENCY_BOUNDS_SECONDS, types: requestTotals(daemon) }),
    regions: (params) => {
      const { log, ...range } = checked(RegionsParams, params);
      return regionsOf(daemon, log, range);
    },
    settings: (params) =>
      params === undefined || params === null ? daemon.settings.read() : changeSettings(daemon, params),
    flush: (params) => flush(daemon, checked(FlushParams, params ?? {})),
    distrust: (params) => distrust(daemon, checked(DistrustParams, params)),
    fenced: (params) => fenced(daemon, checked(FencedParams, params).node),
    legs: (params) => changeLegs(daemon, checked(LegsParams, params)),
    grow: (params) => grow(daemon, checked(GrowParams, params)),
    outdate: (params) => outdate(daemon, checked(LegParams, params)),
    forgetLeg: (params) => forgetLeg(daemon, checked(LegParams, params)),
    sources: (params) => findSources(theLog(daemon, checked(LogParams, params).log)),
    forgetLost: (params) => forgetLost(daemon, theLog(daemon, checked(LogParams, params).log)),
    rewritten: (params) => countRewritten(daemon, checked(RewrittenParams, params)),
    permit: () => ({ permit: newPermit() }),
    watch: () => new ControlStream((emit) => new EventWatch(status, emit).start()),
    trace: (params) => trace(daemon, checked(TraceParams, params ?? {})),
  };
}

/**
 * @throws ControlError `ERR_CONTROL_UNKNOWN_LOG`, or `ERR_CONTROL_BAD_REQUEST` for a range outside the log.
 */
export async function regionsOf(
  daemon: DaemonAdmin,
  ref: string,
  range: { from: number; to?: number | undefined; cells: number },
): Promise<LogRegions> {
  const { name } = theLog(daemon, ref);
  const find = (): DirtyLog | null => daemon.logs.get(name)?.log ?? null;
  const { regionCount } = (find() as DirtyLog).parameters;
  const to = range.to ?? regionCount;
  if (range.from > to || to > regionCount) {
    throw new ControlError(
      'ERR_CONTROL_BAD_REQUEST',
      `regions ${range.from}..${to} are not all of the log: it has ${regionCount}`,
    );
  }
  const map = await regionMap(find, { from: range.from, to, cells: range.cells });
  if (map === null) throw unknownLog(ref);
  const { recovering } = (find() as DirtyLog | null)?.summary() ?? { recovering: null };
  return { uuid: name.uuid, luid: luidOf(name), regionCount, recovering, ...map };
}

function changeSettings(daemon: DaemonAdmin, params: unknown): unknown {
  const change = checked(SettingsChange, params);
  const before = daemon.settings.read();
  const after = daemon.settings.change(change, logsOf(daemon));
  daemon.logger.info({ before, after }, 'settings changed by an operator, until the end of this daemon');
  return after;
}

/**
 * Releases the regions that lazy clear holds, in one log or in all, and waits for the image. Afterwards only
 * regions that are being written or are out of sync are dirty.
 */
async function flush(daemon: DaemonAdmin, { log, timeoutMs }: z.infer<typeof FlushParams>): Promise<unknown> {
  const chosen =
    log === undefined ? [...daemon.logs.entries()].map(([, served]) => served) : [theLog(daemon, log)];
  const before = chosen.map((served) => lazyCountOf(served.log));
  const deadline = performance.now() + timeoutMs;
  const waiting = (): Served[] =>
    chosen.filter((served) => daemon.logs.get(served.name) === served && isWaiting(served.log));
  for (const { log: dirtyLog } of chosen)
    setLazyClear(dirtyLog, { ...daemon.settings.lazyClear, milliseconds: 0 });
  try {
    while (waiting().length > 0) {
      const lost = waiting().filter((served) => served.log.summary().needsTable === 'lost-writes');
      if (lost.length > 0) throw writesLost(lost);
      if (performance.now() > deadline) throw notFlushed(waiting(), timeoutMs);
      await sleep(POLL_MS.command);
    }
  } finally {
    for (const { log: dirtyLog } of chosen) setLazyClear(dirtyLog, daemon.settings.lazyClear);
  }
  return {
    logs: chosen.map((served, i) => ({
      uuid: served.name.uuid,
      luid: luidOf(served.name),
      released: before[i],
    })),
  };
}

/**
 * Whether a flush still waits for this log. A suspended log releases nothing, as another log may own its
 * image.
 */
function isWaiting(log: DirtyLog): boolean {
  if (log.state !== 'live') return false;
  if (hotCountOf(log) > 0) return true;
  // A disk log is done when its regions are released and the image is written.
  return log instanceof DiskLog ? log.needsTick || log.needsTable === 'lost-writes' : lazyCountOf(log) > 0;
}

function namesOf(logs: readonly Served[]): string {
  return logs.map(({ name, dmName }) => `${dmName ?? '?'} (${name.uuid})`).join(', ');
}

function writesLost(logs: readonly Served[]): ControlError {
  return new ControlError(
    'ERR_CONTROL_NOT_DONE',
    `a leg of ${namesOf(logs)} failed a flush and may have lost writes: dirty regions stay so until another table has copied them (dmlogctl refresh)`,
  );
}

function notFlushed(logs: readonly Served[], timeoutMs: number): ControlError {
  return new ControlError(
    'ERR_CONTROL_NOT_DONE',
    `after ${timeoutMs / 1000} s regions are still kept dirty in ${namesOf(logs)}: it is being written all the time, or its legs cannot be flushed (the daemon's log says so). Nothing is lost: such regions are resynced after a crash`,
  );
}

/** Makes regions dirty whose legs were seen to differ, until another table has copied them. */
function distrust(daemon: DaemonAdmin, { log, regions, source }: z.infer<typeof DistrustParams>): unknown {
  const served = theLog(daemon, log);
  const { regionCount } = served.log.parameters;
  const bad = regions.find(([first, last]) => first > last || last >= regionCount);
  if (bad !== undefined) {
    throw new ControlError(
      'ERR_CONTROL_BAD_REQUEST',
      `regions ${bad[0]} to ${bad[1]}: the log has regions 0 to ${regionCount - 1}`,
    );
  }
  const count = regions.reduce((sum, [first, last]) => sum + last + 1 - first, 0);
  if (count > DISTRUST_REGIONS_MAX)
    throw new ControlError(
      'ERR_CONTROL_BAD_REQUEST',
      `${count} regions at once: name at most ${DISTRUST_REGIONS_MAX}`,
    );
  const changes = changesOf(daemon, served);
  if (changes !== undefined && source !== undefined)
    return copyRegions(daemon, served, changes.copyRegions(source, regions), regions);
  if (served.distrust === undefined || served.log.state !== 'live') {
    const why =
      served.log.state === 'live' ? "is clustered: its regions are not one node's" : 'is not in use';
    throw new ControlError('ERR_CONTROL_NOT_DONE', `${namesOf([served])} ${why}; nothing was changed`);
  }
  const copiesAll = regions.filter(([first, last]) => !served.distrust?.(first, last + 1)).length > 0;
  daemon.logger.warn(
    { uuid: served.name.uuid, regions },
    'an operator says that the legs differ in these regions: they are dirty until another table has copied them',
  );
  return { copiesAll };
}

const changesOf = (daemon: DaemonAdmin, served: Served): MirrorChanges | undefined =>
  served.shared ?? daemon.localChanges?.(served);

async function copyRegions(
  { logger }: DaemonAdmin,
  served: Served,
  asked: Promise<string | null>,
  regions: [number, number][],
): Promise<unknown> {
  const problem = await asked;
  if (problem !== null)
    throw new ControlError('ERR_CONTROL_NOT_DONE', `${namesOf([served])} was not repaired: ${problem}`);
  logger.warn(
    { uuid: served.name.uuid, regions },
    'an operator says that the legs differ in these regions: the mirror is reloaded, and they are copied',
  );
  return { copiesAll: false };
}

/** An operator confirms that a lost node cannot write any more. */
function fenced({ fencing, logger }: DaemonAdmin, nodeId: number): unknown {
  const logs = fencing?.fenced(nodeId) ?? [];
  if (logs.length === 0) {
    const why =
      fencing == null
        ? 'fencing is off in this daemon ([cluster] fencing in clusterd.toml)'
        : 'dmlogctl status names the nodes that are lost';
    throw new ControlError('ERR_CONTROL_NOT_DONE', `no mirror of this node waits for node ${nodeId}: ${why}`);
  }
  logger.warn({ nodeId }, `an operator says that node ${nodeId} cannot write any more`);
  return { logs };
}

async function changeLegs(
  daemon: DaemonAdmin,
  { log, ...change }: z.infer<typeof LegsParams>,
): Promise<unknown> {
  const served = theLog(daemon, log);
  const isMixed = change.first !== undefined && (change.add ?? change.remove) !== undefined;
  const problem = isMixed
    ? 'first cannot be combined with add or remove'
    : await (changesOf(daemon, served)?.changeLegs(change) ?? LEGS_BY_HAND);
  if (problem === null) return {};
  throw new ControlError(
    'ERR_CONTROL_NOT_DONE',
    `the legs of ${namesOf([served])} were not changed: ${problem}`,
  );
}

async function grow(daemon: DaemonAdmin, { log, sectors }: z.infer<typeof GrowParams>): Promise<unknown> {
  const served = theLog(daemon, log);
  const problem = await (changesOf(daemon, served)?.grow?.(sectors) ?? LEGS_BY_HAND);
  if (problem === null) return {};
  throw new ControlError('ERR_CONTROL_NOT_DONE', `${namesOf([served])} has not grown: ${problem}`);
}

/** For an older dmlogctl, which loads the next table itself. */
async function outdate(daemon: DaemonAdmin, { log, leg }: z.infer<typeof LegParams>): Promise<unknown> {
  const served = theLog(daemon, log);
  if ((await served.outdate?.(leg)) === true) return {};
  throw new ControlError(
    'ERR_CONTROL_NOT_DONE',
    `the leg of ${namesOf([served])} cannot be recorded as stale: this requires a local labelled mirror whose log works, and another complete leg`,
  );
}

async function forgetLeg(daemon: DaemonAdmin, { log, leg }: z.infer<typeof LegParams>): Promise<unknown> {
  const served = theLog(daemon, log);
  if ((await served.forgetLeg?.(leg)) === true) return {};
  throw new ControlError(
    'ERR_CONTROL_NOT_DONE',
    `${namesOf([served])} cannot forget the leg ${leg}: this requires a missing leg of a local mirror whose log device works`,
  );
}

async function forgetLost({ lostBlocks, logger }: DaemonAdmin, { name: { uuid } }: Served): Promise<unknown> {
  await lostBlocks?.forget(uuid);
  logger.warn({ uuid }, 'an operator has checked the lost sectors: they are no longer reported');
  return {};
}

function countRewritten(
  daemon: DaemonAdmin,
  { log, leg, sectors }: z.infer<typeof RewrittenParams>,
): unknown {
  const { name, recordedLegs } = theLog(daemon, log);
  const recorded = recordedLegs?.devices.find(({ deviceNumber }) => deviceNumber === leg);
  daemon.onRewritten?.(name.uuid, { deviceNumber: leg, name: recorded?.name ?? '' }, sectors);
  return {};
}

async function findSources(served: Served): Promise<{ legs: string[]; devices: readonly string[] }> {
  const sources = (await served.findSources?.().catch(() => [])) ?? [];
  return { legs: sources.flatMap(({ identity }) => identity ?? []), devices: served.soundLegs ?? [] };
}

function trace(daemon: DaemonAdmin, { log, types }: z.infer<typeof TraceParams>): ControlStream {
  const uuid = log === undefined ? undefined : uuidOf(daemon, log);
  return new ControlStream((emit) =>
    daemon.observer.tap({
      ...(uuid === undefined ? {} : { uuid }),
      ...(types === undefined ? {} : { types: new Set<number>(types.map((type) => RequestType[type])) }),
      onFrame: ({ us, dir, port, bytes }) => {
        const hex = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('hex');
        emit(dir === 'from-kernel' ? { us, dir, port, hex } : { us, dir, hex });
      },
    }),
  );
}

/** A uuid that no log has yet may be traced, to see a log being created. */
function uuidOf(daemon: DaemonAdmin, ref: string): string {
  return findLog(daemon, ref)?.name.uuid ?? ref;
}

/** The log of this uuid, luid or device-mapper name; of several tables of one uuid the live one. */
function findLog({ logs }: DaemonAdmin, ref: string): Served | null {
  const found = [...logs.entries()]
    .map(([, served]) => served)
    .filter(({ name, dmName }) => name.uuid === ref || dmName === ref || luidOf(name) === ref);
  return found.find(({ log }) => log.state !== 'constructed') ?? found[0] ?? null;
}

function theLog(daemon: DaemonAdmin, ref: string): Served {
  const found = findLog(daemon, ref);
  if (found === null) throw unknownLog(ref);
  return found;
}

function unknownLog(ref: string): ControlError {
  return new ControlError(
    'ERR_CONTROL_UNKNOWN_LOG',
    `no log has the uuid, luid or name ${JSON.stringify(ref)}: see the daemon's status`,
  );
}

function* logsOf({ logs }: DaemonAdmin): Iterable<DirtyLog> {
  for (const [, { log }] of logs.entries()) yield log;
}

function checked<T>(schema: z.ZodType<T>, params: unknown): T {
  const parsed = schema.safeParse(params);
  if (parsed.success) return parsed.data;
  const what = parsed.error.issues.map(({ path, message }) => `${path.join('.') || 'params'}: ${message}`);
  throw new ControlError('ERR_CONTROL_BAD_REQUEST', what.join('; '));
}
