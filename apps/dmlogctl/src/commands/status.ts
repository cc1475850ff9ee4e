import { sleep } from '@dmlog/base';
import { type Connection, conditionOf, type DaemonStatus, type LogStatus } from '@dmlog/control';
import {
  byName,
  type ColumnName,
  fencingTroubles,
  isResyncing,
  keyOf,
  knowsRegions,
  type Progress,
  progressOf,
  wrap,
} from '@dmlog/control/internal';
import { ExitCode } from '@dmlog/mirrors';
import { type MirrorView, mirrorsToShow, nodeOfNumber, readDeclaredMirrors } from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import {
  formatChosen,
  formatForTerminal,
  formatStatusTable,
  formatWide,
  lettersOf,
  RATE_MS,
  type StatusSample,
} from '../views/status-table.js';

export interface StatusFlags {
  readonly json?: boolean;
  readonly rate: boolean;
  /** All columns. */
  readonly wide?: boolean;
  readonly columns?: readonly ColumnName[];
}

export async function status(
  connection: Connection,
  flags: StatusFlags,
  environment: Environment,
): Promise<number> {
  const { out, signal } = environment;
  const first = await connection.status();
  const firstAt = performance.now();
  let { raw, status: now } = first;
  let progress = new Map<string, Progress>();
  if (flags.rate && first.status.logs.some(isResyncing)) {
    await sleep(RATE_MS, { signal });
    ({ raw, status: now } = await connection.status());
    progress = progressOf(first.status, now, (performance.now() - firstAt) / 1000);
  }
  // The daemon's status is shown even if dmsetup fails. Null, or a missing column, then means "not known".
  const kernelQuery = mirrorsToShow(environment, now);
  const mirrors = await kernelQuery.catch(() => null);
  const declaredMirrors = await readDeclaredMirrors(environment).catch(() => now.declaredMirrors ?? []);
  out(
    flags.json === true
      ? toJson({ ...(raw as object), declaredMirrors }, progress, mirrors)
      : toText(
          flags,
          connection.program,
          {
            status: byName({ ...now, declaredMirrors }),
            progress,
            mirrors: mirrors ?? [],
            nodeOf: (device) => nodeOfNumber(environment.sysfsRoot, device),
          },
          environment,
        ),
  );
  if (flags.json !== true && flags.columns === undefined) reportFencing(now, environment);
  // Only now does that failure end the command.
  await kernelQuery;
  return ExitCode.OK;
}

/** Scripts read the table in a pipe, so there this goes to standard error. */
function reportFencing({ logs }: DaemonStatus, { display = null, out, error }: Environment): void {
  for (const { what, advice } of fencingTroubles(logs)) {
    if (display === null) error(`${what}\n  → ${advice}\n`);
    else
      out([...wrap(what, display.columns), ...wrap(`  → ${advice}`, display.columns, '    '), ''].join('\n'));
  }
}

function toText(
  { columns, wide }: StatusFlags,
  program: string,
  sample: StatusSample,
  { display = null }: Environment,
): string {
  if (columns !== undefined) return formatChosen(sample, columns, display);
  if (wide === true) return formatWide(program, sample, display);
  if (display !== null) return formatForTerminal(program, sample, display);
  return formatStatusTable(program, sample.status, sample.progress, sample.mirrors);
}

function toJson(
  raw: unknown,
  progress: ReadonlyMap<string, Progress>,
  mirrors: readonly MirrorView[] | null,
): string {
  const { logs, ...rest } = raw as { logs: LogStatus[] };
  const withProgress = logs.map((log) => {
    const { bytesPerSecond, secondsLeft } = progress.get(keyOf(log)) ?? {
      bytesPerSecond: null,
      secondsLeft: null,
    };
    const its = mirrors?.filter(({ uuid }) => uuid === log.uuid) ?? null;
    return {
      ...log,
      regionsKnown: knowsRegions(log),
      resyncBytesPerSecond: bytesPerSecond,
      resyncSecondsLeft: Number.isFinite(secondsLeft) ? secondsLeft : null,
      mirrors: its?.map(({ name, legs }) => ({ name, legs })) ?? null,
      condition: conditionOf(log, its?.map(({ legs }) => lettersOf(legs)).join('')),
    };
  });
  return `${JSON.stringify({ ...rest, logs: withProgress }, null, 2)}\n`;
}
