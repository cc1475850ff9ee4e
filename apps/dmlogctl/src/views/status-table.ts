import type { DaemonStatus, Display } from '@dmlog/control';
import {
  briefTable,
  COLUMNS,
  type Column,
  type ColumnName,
  chosenTable,
  conditionOfRow,
  downTroubles,
  formatTable,
  formatUptime,
  keyOf,
  nameOfRow,
  type Progress,
  printable,
  type StatusRow,
  wrap,
} from '@dmlog/control/internal';
import { legTrouble, type MirrorView, missingTroubles, replaceAdvice } from '@dmlog/mirrors/internal';

/** What one sample of daemon and kernel has returned. */
export interface StatusSample {
  readonly status: DaemonStatus;
  readonly progress: ReadonlyMap<string, Progress>;
  /** Empty where the kernel did not answer, too. */
  readonly mirrors: readonly MirrorView[];
  /** The node of a device number, for a person; null where it is not known. Absent: numbers are shown. */
  readonly nodeOf?: (device: string) => string | null;
}

/** A line for each log. */
export function rowsOf({ status, progress, mirrors, nodeOf }: StatusSample): StatusRow[] {
  return status.logs.map((log) => ({
    log: { ...log, logDevice: nodeOf?.(log.logDevice ?? '') ?? log.logDevice },
    progress: progress.get(keyOf(log)) ?? null,
    mirrors: mirrors
      .filter(({ uuid }) => uuid === log.uuid)
      .map(({ name, legs }) => ({ name, letters: lettersOf(legs) })),
  }));
}

/** `AD`: the kernel's letter for each leg. */
export const lettersOf = (legs: MirrorView['legs']): string => legs.map(({ health }) => health).join('');

/** The time between the two samples that give the rate of a resync. */
export const RATE_MS = 1000;

/** The columns that a pipe gets: scripts read them, so they stay as they are. New ones come at the end. */
export const STATUS_COLUMNS: readonly Column[] = [
  COLUMNS.uuid,
  { title: 'NAME', cell: (row) => nameOfRow(row) ?? '-' },
  COLUMNS.type,
  COLUMNS.state,
  COLUMNS.size,
  COLUMNS.region,
  COLUMNS['in-sync'],
  COLUMNS.dirty,
  COLUMNS.recovering,
  COLUMNS.rate,
  COLUMNS.left,
  COLUMNS['log-device'],
  // The health of the log device alone.
  { title: 'HEALTH', cell: COLUMNS['log-health'].cell },
];
/** Added where a log is clustered. */
export const CLUSTER_COLUMNS: readonly Column[] = [
  COLUMNS.node,
  COLUMNS.live,
  COLUMNS.quorum,
  COLUMNS.phase,
  COLUMNS.writer,
  COLUMNS['in-doubt'],
  COLUMNS.reload,
  COLUMNS['marked-by'],
  COLUMNS['recovered-by'],
];
/** These come after the others, if the kernel has answered. */
export const LEG_COLUMNS: readonly Column[] = [COLUMNS.legs];
/** Last, where a mirror has direct writes. */
export const HOT_COLUMNS: readonly Column[] = [COLUMNS.hot];

/** For a pipe. */
export function formatStatusTable(
  program: string,
  status: DaemonStatus,
  progress: ReadonlyMap<string, Progress>,
  mirrors: readonly MirrorView[] = [],
): string {
  const head = headOf(program, status);
  if (status.logs.length === 0) return text([head, 'no logs', ...troublesOf({ status, mirrors }).flat()]);
  const isClustered = status.logs.some(({ cluster }) => cluster !== undefined);
  const columns = [
    ...STATUS_COLUMNS,
    ...(isClustered ? CLUSTER_COLUMNS : []),
    ...(mirrors.length > 0 ? LEG_COLUMNS : []),
    ...(hasHot(status) ? HOT_COLUMNS : []),
  ];
  const table = formatTable([
    columns.map(({ title }) => title),
    ...rowsOf({ status, progress, mirrors }).map((row) => columns.map(({ cell }) => printable(cell(row)))),
  ]);
  return text([head, ...table, ...troublesOf({ status, mirrors }).flat()]);
}

/** For a person: as wide as the terminal, what matters first, what is wrong in red. */
export function formatForTerminal(program: string, sample: StatusSample, display: Display): string {
  const head = wrap(headOf(program, sample.status), display.columns);
  if (sample.status.logs.length === 0) {
    const down = troubleText(sample, display.columns);
    const hint = sample.status.declaredMirrors?.length
      ? 'no mirror is up'
      : 'no mirrors yet: see dmlogctl create --help';
    return text([...head, ...wrap(hint, display.columns), ...down]);
  }
  return text([...head, ...briefTable(rowsOf(sample), display), ...advice(sample, display)]);
}

/** All columns, for a terminal or a pipe. */
export function formatWide(program: string, sample: StatusSample, display: Display | null): string {
  const ofClusters: readonly Column[] = CLUSTER_COLUMNS;
  const isClustered = sample.status.logs.some(({ cluster }) => cluster !== undefined);
  const names = (Object.keys(COLUMNS) as ColumnName[]).filter(
    (name) =>
      name !== 'progress' &&
      (name !== 'hot' || hasHot(sample.status)) &&
      (isClustered || !ofClusters.includes(COLUMNS[name])),
  );
  const table = chosenTable(rowsOf(sample), names, display?.colours ?? false);
  return text([headOf(program, sample.status), ...table, ...downLines(sample.status).flat()]);
}

/** The chosen columns and nothing else. */
export function formatChosen(
  sample: StatusSample,
  names: readonly ColumnName[],
  display: Display | null,
): string {
  return text(chosenTable(rowsOf(sample), names, display?.colours ?? false));
}

const hasHot = ({ logs }: DaemonStatus): boolean => logs.some(({ hot }) => hot !== undefined);

const text = (lines: readonly string[]): string => `${lines.join('\n')}\n`;

const headOf = (program: string, { version, pid, uptimeSeconds, transport }: DaemonStatus): string =>
  `${program} ${version}, pid ${pid}, up ${formatUptime(uptimeSeconds)}, transport ${transport.name}`;

type TroubleLines = readonly [what: string, ...steps: string[]];

const troubleLines = (what: string, ...steps: string[]): TroubleLines => [
  printable(what),
  ...steps.map((step) => `  → ${printable(step)}`),
];

/** A mirror that is down has no row in the table. */
const downLines = ({ declaredMirrors }: DaemonStatus): TroubleLines[] =>
  downTroubles(declaredMirrors).map((trouble) => troubleLines(trouble.what, trouble.advice));

/** For each mirror that is down, or has trouble with a device: what is wrong, and what to do. */
function troublesOf(
  { status, mirrors }: Pick<StatusSample, 'status' | 'mirrors'>,
  withCopies = false,
): TroubleLines[] {
  const { logs } = status;
  const missing = missingTroubles(logs, mirrors)
    .filter(({ isBad }) => isBad || withCopies)
    .map((trouble) => troubleLines(trouble.what, trouble.advice));
  const failed = mirrors.flatMap((mirror) => {
    const trouble = legTrouble(mirror);
    return trouble === null ? [] : [troubleLines(trouble.what, trouble.advice, replaceAdvice(mirror, logs))];
  });
  return [...downLines(status), ...missing, ...failed];
}

/** The troubles for a terminal, with the legs that are being copied. */
export const troubleText = (sample: Pick<StatusSample, 'status' | 'mirrors'>, columns: number): string[] =>
  troublesOf(sample, true).flatMap(([what, ...steps]) => [
    ...wrap(what, columns),
    ...steps.flatMap((step) => wrap(step, columns, '    ')),
  ]);

function advice(sample: StatusSample, { columns }: Display): string[] {
  const lines = troubleText(sample, columns);
  const bad = rowsOf(sample).filter((row) => conditionOfRow(row).level === 'bad');
  return bad.length > troublesOf(sample).length - downLines(sample.status).length
    ? [...lines, '  → dmlogctl doctor says what to do']
    : lines;
}
