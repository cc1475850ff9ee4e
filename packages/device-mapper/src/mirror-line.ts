import { isNumber } from './lines.js';

/** The argument of a log that has several devices (log-anchor.ts). A daemon that does not know it refuses the log. */
export const LOG_COPIES = 'log_copies';

/**
 * Where a mirror keeps its dirty log: `userspace` is a daemon's, the others are the kernel's own (dm-log.c).
 */
export interface TableLog {
  /** `core`, `disk`, `userspace`, or what another module calls its own. */
  readonly kind: string;
  /** Of `userspace`. */
  readonly uuid?: string;
  readonly integratedFlush?: boolean;
  /** Of `userspace`: the daemon's log type. */
  readonly type?: string;
  /** What follows the type: the log device of disk logs, the region size in sectors, options. */
  readonly args: readonly string[];
  /** The argument with which a labelled table was loaded. It is spent, so {@link formatMirrorLine} leaves it out. */
  readonly permit?: string;
}

/**
 * `<start> <length> mirror <log> <n> <log arguments> <legs> <device> <offset> … [<features>
 * …]` (drivers/md/dm-raid1.c, mirror_ctr).
 */
export interface MirrorLine {
  readonly start: string;
  readonly lengthSectors: string;
  readonly log: TableLog;
  /** From the number of legs on, word by word. */
  readonly rest: readonly string[];
}

/** Begins the argument that lets a labelled table be loaded once. */
export const PERMIT = 'permit=';

/** The mirror that a line of a table describes, or null where its target is another one. */
export function parseMirrorLine(line: string): MirrorLine | null {
  const [start, lengthSectors, target, kind, count, ...args] = line.trim().split(/\s+/);
  const n = Number(count);
  if (target !== 'mirror' || start === undefined || lengthSectors === undefined || kind === undefined)
    return null;
  if (!Number.isInteger(n) || n < 1) return null;
  return { start, lengthSectors, log: parseLog(kind, args.slice(0, n)), rest: args.slice(n) };
}

function parseLog(kind: string, args: readonly string[]): TableLog {
  if (kind !== 'userspace') return { kind, args };
  const [uuid, ...more] = args;
  const integratedFlush = more[0] === 'integrated_flush';
  const [type, ...typeArgs] = integratedFlush ? more.slice(1) : more;
  const permit = typeArgs.find((argument) => argument.startsWith(PERMIT));
  return {
    kind,
    integratedFlush,
    args: typeArgs.filter((argument) => argument !== permit),
    ...(permit === undefined ? {} : { permit }),
    ...(uuid === undefined ? {} : { uuid }),
    ...(type === undefined ? {} : { type }),
  };
}

/** The line as `dmsetup load` takes it. The reverse of `parseMirrorLine`. */
export function formatMirrorLine({ start, lengthSectors, log, rest }: MirrorLine): string {
  const args = argumentsOf(log);
  return [start, lengthSectors, 'mirror', log.kind, args.length, ...args, ...rest].join(' ');
}

function argumentsOf({ kind, uuid, integratedFlush, type, args }: TableLog): readonly string[] {
  if (kind !== 'userspace') return args;
  const named = [uuid, integratedFlush === true ? 'integrated_flush' : undefined, type];
  return [...named.filter((argument) => argument !== undefined), ...args];
}

/**
 * Arguments of a log without `sync` and `nosync`: they set how a new log begins, and a log that moves, or is
 * loaded again, is not new.
 */
export function withoutSyncMode(args: readonly string[]): string[] {
  return args.filter((argument) => argument !== 'sync' && argument !== 'nosync');
}

/**
 * The line with {@link withoutSyncMode}. A table that is loaded again with `nosync` would have every region
 * in sync, also those that a failed leg lacks. A line of another target stays as it is.
 */
export function asOldLog(line: string): string {
  const mirror = parseMirrorLine(line);
  if (mirror === null) return line;
  const { log } = mirror;
  return formatMirrorLine({ ...mirror, log: { ...log, args: withoutSyncMode(log.args) } });
}

/**
 * The log device as the table names it; null for logs in memory, and where only a third-party daemon knows
 * what the arguments mean.
 */
export function logDeviceOf({ kind, type, args }: TableLog): string | null {
  const isOnDisk = kind === 'userspace' ? /^(clustered[-_])?disk$/.test(type ?? '') : kind === 'disk';
  return isOnDisk ? (args[0] ?? null) : null;
}

/** The line of a mirror with a local userspace log, with that log on `device`. Null: in memory. */
export function withLogOn(line: string, device: string | null, options: readonly string[] = []): string {
  const mirror = parseMirrorLine(line);
  if (mirror === null) return line;
  const args = mirror.log.args.slice(logDeviceOf(mirror.log) === null ? 0 : 1);
  const rest = [...args.filter((argument) => argument !== LOG_COPIES), ...options];
  const log = device === null ? { type: 'core', args: rest } : { type: 'disk', args: [device, ...rest] };
  return formatMirrorLine({ ...mirror, log: { ...mirror.log, ...log } });
}

/** Whether several nodes have a mirror with this log at once. */
export const isClustered = ({ kind, type }: TableLog): boolean =>
  kind === 'userspace' && /^clustered[-_]/.test(type ?? '');

/** Devices that the line names by number. */
export function numbersIn(line: string): string[] {
  return line.split(/\s+/).filter(isNumber);
}

/** Where the legs end in {@link MirrorLine.rest}: `<legs> <device> <offset> …`, then `<features> …`. */
const featuresFrom = ({ rest }: MirrorLine): number => 1 + 2 * Number(rest[0]);

/**
 * Whether the mirror acknowledges a write that one of its legs failed: without `handle_errors`, and with
 * `keep_log`. Otherwise such writes wait in the kernel.
 */
export function acknowledgesWithout(mirror: MirrorLine): boolean {
  return afterFailedFlush(mirror) !== 'holds';
}

/** What the kernel does with writes to regions that are in sync, once a FLUSH has failed. That lasts until a reload. */
export type AfterFailedFlush = 'holds' | 'fails' | 'writes';

export function afterFailedFlush(mirror: MirrorLine): AfterFailedFlush {
  const features = mirror.rest.slice(featuresFrom(mirror));
  if (!features.includes('handle_errors')) return 'writes';
  return features.includes('keep_log') ? 'fails' : 'holds';
}

/** The line of a mirror with this leg, 0-based, before all others: the kernel copies from the first one. */
export function withLegFirst(line: string, leg: number): string {
  const mirror = parseMirrorLine(line);
  if (mirror === null) return line;
  const [count = '0', ...args] = mirror.rest;
  const end = featuresFrom(mirror) - 1;
  const chosen = args.slice(2 * leg, 2 * leg + 2);
  const others = args.slice(0, end).filter((_, i) => i >> 1 !== leg);
  return formatMirrorLine({ ...mirror, rest: [count, ...chosen, ...others, ...args.slice(end)] });
}

/**
 * Bytes of a log's arguments that the kernel can send again, to a restarted daemon. Its buffer has 332, and
 * the text then ends in NUL (dm-log-userspace-transfer.c).
 */
export const LOG_ARGUMENT_BYTES_MAX = 331;

/**
 * What the kernel sends to the daemon that makes the log: `<length> <type> <arguments>`. Of `userspace` logs.
 */
export function logArguments({ lengthSectors, log }: Pick<MirrorLine, 'lengthSectors' | 'log'>): string {
  return [lengthSectors, log.type ?? '', ...log.args, ...(log.permit === undefined ? [] : [log.permit])].join(
    ' ',
  );
}
