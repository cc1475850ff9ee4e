import type { LogRegions } from '@dmlog/control';
import {
  formatTable,
  formatUptime,
  type RequestTotals,
  requestRows,
  truncate,
} from '@dmlog/control/internal';
import { cellCharacter } from './region-picture.js';
import { troubleText } from './status-table.js';
import { legTable, logTable, type Sample } from './top-logs.js';

/** The samples that {@link frame} compares. */
export interface Samples {
  readonly now: Sample;
  /** The previous sample, from which rates are measured. */
  readonly before: Sample;
  /** An older sample. Latencies are measured from it. */
  readonly earlier: Sample;
}

export interface View {
  /** Index of the log whose map is shown. */
  selected: number;
  paused: boolean;
  /** Extra lines at the top of the screen. */
  readonly banner?: readonly string[];
}

interface Size {
  readonly columns: number;
  readonly rows: number;
  /** Default true. */
  readonly colours?: boolean;
}

const MAP_ROWS_MAX = 6;
/** Logs that are seen however small the terminal is, if it has the lines. */
const LOGS_SHOWN_MIN = 3;
const REVERSE = '\x1b[7m';
const RESET = '\x1b[0m';

/** Cells of the map on such a terminal. */
export function mapCells({ columns, rows }: Size): number {
  return mapWidth(columns) * Math.max(1, Math.min(MAP_ROWS_MAX, Math.floor(rows / 5)));
}

const mapWidth = (columns: number): number => Math.max(8, columns - 2);

/**
 * The lines of the screen, cut to the terminal's width and height. Of many logs only the neighbours of the
 * selected log are shown, so that requests and map stay visible. If the legs of all logs do not fit, those of the selected one are shown.
 */
export function frame(program: string, { now, before, earlier }: Samples, view: View, size: Size): string[] {
  const { columns, rows, colours = true } = size;
  const seconds = Math.max(0.001, (now.atMs - before.atMs) / 1000);
  const { version, uptimeSeconds, logs, pid } = now.status;
  const fit = (line: string): string => truncate(line, columns);
  const selected = Math.min(view.selected, logs.length - 1);
  const below = [...troublesOf(now, selected, columns), '', ...mapLines(now.regions, columns)];
  // Above the logs there are three lines, and their titles.
  const { banner = [] } = view;
  const room = Math.max(1, rows - 4 - banner.length);
  const logsMin = Math.min(LOGS_SHOWN_MIN, logs.length, room);
  const display = { columns, colours };
  const allLegs = legTable(now, logs, display);
  const fits = logs.length + 1 + allLegs.length + below.length <= room;
  const legLines = fits ? allLegs : legTable(now, logs.slice(selected, selected + 1), display);
  const legs = legLines.length === 0 ? [] : ['', ...legLines];
  const taken = legs.length + below.length;
  const types = typesShown(now, room - (fits && legs.length > 0 ? logs.length : logsMin) - taken - 2);
  const requests = types.length === 0 ? [] : ['', ...requestTable(types, { now, before, earlier }, seconds)];
  const window = windowAround(selected, logs.length, Math.max(logsMin, room - requests.length - taken));
  const shown = window.to - window.from < logs.length ? `, ${window.from + 1} to ${window.to} shown` : '';
  const [titles, ...logLines] = logTable(before, now, seconds, display);
  return [
    fit(
      `${program} ${version}  pid ${pid}  up ${formatUptime(uptimeSeconds)}  ${logs.length} logs${shown}${view.paused ? '  PAUSED' : ''}`,
    ),
    fit('q quits, ↑ ↓ choose a log, space pauses'),
    ...banner.map(fit),
    '',
    fit(titles as string),
    ...logLines
      .map((line, i) => (i === selected ? `${REVERSE}${fit(line)}${RESET}` : fit(line)))
      .slice(window.from, window.to),
    ...legs.map(fit),
    ...requests.map(fit),
    ...below,
  ].slice(0, rows);
}

/** What is wrong with the devices of the selected log. */
function troublesOf({ status, mirrors }: Sample, selected: number, columns: number): string[] {
  const logs = status.logs.slice(selected, selected + 1);
  const own = mirrors.filter(({ uuid }) => uuid === logs[0]?.uuid);
  const lines = troubleText({ status: { ...status, logs }, mirrors: own }, columns);
  return lines.length === 0 ? [] : ['', ...lines];
}

/** `shown` of `count` things, the selected one in their middle where that can be. */
function windowAround(selected: number, count: number, shown: number): { from: number; to: number } {
  const from = Math.max(0, Math.min(selected - Math.floor(shown / 2), count - shown));
  return { from, to: Math.min(count, from + shown) };
}

/** At most `most` request types: where there are more, those that were asked most. */
function typesShown({ requests: { types } }: Sample, most: number): readonly RequestTotals[] {
  if (types.length <= most) return types;
  const busiest = [...types].sort((a, b) => b.requests - a.requests).slice(0, Math.max(0, most));
  return types.filter((type) => busiest.includes(type));
}

function requestTable(
  types: readonly RequestTotals[],
  { now, before, earlier }: Samples,
  seconds: number,
): string[] {
  const samples = { now: { ...now.requests, types }, before: before.requests, earlier: earlier.requests };
  const rows = requestRows(samples, seconds).map(({ totals, perSecond, median, percentile99 }) => [
    totals.type,
    perSecond,
    String(totals.errors),
    median,
    percentile99,
  ]);
  return formatTable([['REQUEST', 'PER SECOND', 'ERRORS', 'MEDIAN', '99 %'], ...rows]);
}

function mapLines(regions: LogRegions | null, columns: number): string[] {
  if (regions === null) return [];
  const { from, to, regionsPerCell, inSync, clean, regionCount } = regions;
  const cells = inSync.map((inSyncHere, cell) => {
    const size = Math.min(regionsPerCell, to - from - cell * regionsPerCell);
    // Out of sync is dirty, too.
    const character =
      inSyncHere === size
        ? cellCharacter({ regions: size, dirty: size - (clean[cell] as number), outOfSync: 0, differing: 0 })
        : '!';
    return regions.recovering !== null && Math.floor((regions.recovering - from) / regionsPerCell) === cell
      ? 'R'
      : character;
  });
  const width = mapWidth(columns);
  const rows = Array.from(
    { length: Math.ceil(cells.length / width) },
    (_, row) => `  ${cells.slice(row * width, (row + 1) * width).join('')}`,
  );
  const legend = `${regionCount} regions, ${regionsPerCell} each: █ clean ▓▒░ · dirty ! out of sync R recovering`;
  return [legend.slice(0, columns), ...rows];
}
