import { formatBytes, SECTOR_BYTES } from '@dmlog/base';
import { blockFacts } from '@dmlog/block-device';
import type { Connection, LogStatus } from '@dmlog/control';
import { type MirrorLine, parseMirrorLine } from '@dmlog/device-mapper';
import { hasDirectReads, isLabelled } from '@dmlog/device-mapper/internal';
import { COPY_BLOCK_BYTES, isLayout, type Layout, legBytesOf, sectorsMaxOf } from '@dmlog/legs/internal';
import { ExitCode, refusal } from '../common/failure.js';
import { parseBytes } from '../common/sizes.js';
import { LEG_CHANGE_TIMEOUT_MS, requireChanges } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { readLiveLog } from '../labels/disks.js';
import { untilGrown, waitFor } from '../tables/direct-reads.js';
import { readMirror } from '../tables/live-table.js';

/** Each look reads the whole log on every leg. */
const REREAD_MS = 1000;

export interface GrowFlags {
  /** Default: all that the smallest leg has room for. */
  readonly size?: string;
}

interface SizedLeg {
  readonly name: string;
  readonly sizeBytes: number;
}

const sizeOf = (sectors: number): string => formatBytes(sectors * SECTOR_BYTES);

/** `grow`: makes a labelled mirror longer while it is in use, in a cluster on all nodes. */
export async function growLabelled(
  name: string,
  { size }: GrowFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  const [text = ''] = (await readMirror(name, environment)).lines;
  const line = parseMirrorLine(text);
  if (line === null || !isLabelled(line.log))
    throw refusal(`${name} has no labels: set size in its declaration, then run dmlogctl adjust ${name}`);
  const smallest = await smallestLegOf(await wholeLogOf(name, line, connect()));
  const layout = { ...(await readLiveLog(line)).label, lengthSectors: Number(line.lengthSectors) };
  const sectors = sectorsToGrowTo(name, layout, smallest, size);
  const grows = sectors > layout.lengthSectors;
  if (grows) await connect().request('grow', { log: line.log.uuid, sectors }, LEG_CHANGE_TIMEOUT_MS);
  // An earlier command may have ended before these steps.
  await untilRecorded(name, line, sectors, environment);
  if (hasDirectReads(line.log)) await untilGrown(name, sectors, environment);
  const why = size === undefined ? `, and ${whyNoMore(layout, smallest)}` : ' already';
  environment.out(
    grows
      ? `${name} has grown from ${sizeOf(layout.lengthSectors)} to ${sizeOf(sectors)}\n`
      : `${name} has ${sizeOf(sectors)}${why}\n`,
  );
  return ExitCode.OK;
}

/** @throws CommandFailure if the mirror cannot get `size`. */
export function sectorsToGrowTo(name: string, layout: Layout, smallest: SizedLeg, size?: string): number {
  const most = Math.max(layout.lengthSectors, sectorsMaxOf(layout, smallest.sizeBytes));
  if (size === undefined) return most;
  const bytes = parseBytes(size, '--size');
  const next = { ...layout, lengthSectors: bytes / SECTOR_BYTES };
  if (next.lengthSectors < layout.lengthSectors)
    throw refusal(`${name} has ${sizeOf(layout.lengthSectors)}, and ${size} would cut off data`);
  if (bytes % COPY_BLOCK_BYTES !== 0) throw refusal(`the size ${size} has to be a multiple of 4K`);
  if (isLayout(next) && legBytesOf(next) <= smallest.sizeBytes) return next.lengthSectors;
  throw refusal(`${name} can have ${sizeOf(most)}: ${whyNoMore(layout, smallest)}`);
}

const whyNoMore = (layout: Layout, { name, sizeBytes }: SizedLeg): string =>
  sectorsMaxOf(layout, sizeBytes) < sectorsMaxOf(layout, Number.POSITIVE_INFINITY)
    ? `${name} has no room for more. Enlarge or rescan that disk, or replace it`
    : 'its log has no room for more regions. Copy the data to a new mirror';

/** A leg that is away might be too small when it returns. */
async function wholeLogOf(name: string, line: MirrorLine, connection: Connection): Promise<LogStatus> {
  const { status } = await connection.status();
  const { logs, growsLabels } = status;
  requireChanges(status, line);
  if (growsLabels !== true) throw refusal('the daemon is older: upgrade it first', ExitCode.NOT_DONE);
  const log = logs.findLast(({ uuid, state }) => uuid === line.log.uuid && state === 'live');
  const legs = log?.legs ?? [];
  if (log?.deviceStatus === 'A' && legs.length > 1 && legs.every(({ state }) => state === 'complete'))
    return log;
  throw refusal(`${name} grows only while all its legs are complete: see dmlogctl status`, ExitCode.NOT_DONE);
}

async function smallestLegOf({ legs }: LogStatus): Promise<SizedLeg> {
  const sized = await Promise.all(
    (legs ?? []).map(async ({ name, deviceNumber }) => {
      const facts = await blockFacts(deviceNumber ?? '').catch(() => null);
      if (facts === null) throw refusal(`leg ${name} is gone: see dmlogctl status`, ExitCode.NOT_DONE);
      return { name, sizeBytes: facts.sizeBytes };
    }),
  );
  return sized.reduce((least, leg) => (leg.sizeBytes < least.sizeBytes ? leg : least));
}

/** The kernel ignores a failed RESUME. The next start would have the old length then. */
function untilRecorded(
  name: string,
  line: MirrorLine,
  sectors: number,
  environment: MirrorEnvironment,
): Promise<void> {
  const isRecorded = async (): Promise<boolean> => {
    const log = await readLiveLog(line).catch(() => null);
    return log?.isLengthAgreed === true && log.record.targetSectors >= sectors;
  };
  const late = `the new size of ${name} is not on all its legs yet: see dmlogctl status, and run this command again`;
  return waitFor(isRecorded, late, environment, REREAD_MS);
}
