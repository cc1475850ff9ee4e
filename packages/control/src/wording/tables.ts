import type { Condition } from '../status/condition.js';
import { COLUMNS, type Column, type ColumnName, type StatusRow } from './columns.js';
import { printable } from './format.js';

/** A terminal that text is printed on. */
export interface Display {
  readonly columns: number;
  readonly colours: boolean;
}

const COLUMNS_DEFAULT = 80;

/** What standard output is printed on; null where it is a file or a pipe. */
export function standardDisplay({
  stdout,
  env,
}: Pick<NodeJS.Process, 'stdout' | 'env'> = process): Display | null {
  if (stdout.isTTY !== true) return null;
  // A serial console reports 0 until its size is set.
  const columns = stdout.columns > 0 ? stdout.columns : COLUMNS_DEFAULT;
  const isPlain = env['TERM'] === 'dumb' || (env['NO_COLOR'] ?? '') !== '';
  return { columns, colours: !isPlain };
}

/** The most important columns. Others follow if there is room. */
const FIRST: readonly ColumnName[] = ['name', 'health', 'in-sync', 'progress'];
const THEN: readonly ColumnName[] = ['legs', 'live', 'dirty', 'hot', 'size', 'type', 'log-device', 'uuid'];
const GAP = 2;
const NAME_WIDTH_MIN = 8;
/** SGR codes: red and bold; yellow. The code that ends them leaves reverse video on. */
const COLOURS: Readonly<Record<Condition['level'], string>> = { bad: '31;1', busy: '33', good: '' };

/** The lines of a table of logs that is no wider than the terminal: titles, then a line for each row. */
export function briefTable(rows: readonly StatusRow[], display: Display): string[] {
  const isClustered = rows.some(({ log }) => log.cluster !== undefined);
  const hasLegs = rows.some(({ mirrors }) => mirrors.length > 0);
  const isShown: Partial<Record<ColumnName, boolean>> = {
    live: isClustered,
    legs: hasLegs,
    hot: rows.some(({ log }) => log.hot !== undefined),
  };
  const others = THEN.filter((name) => isShown[name] !== false);
  const columnsOf = (names: readonly ColumnName[]): Column[] => names.map((name) => COLUMNS[name]);
  return fittingTable(rows, columnsOf(FIRST), columnsOf(others), display);
}

/**
 * The columns of `first` are always shown; the leftmost is narrowed if necessary. Columns of `others` follow
 * as far as they fit.
 */
export function fittingTable<Row>(
  rows: readonly Row[],
  first: readonly Column<Row>[],
  others: readonly Column<Row>[],
  { columns, colours }: Display,
): string[] {
  const shown = first.map((column) => fill(rows, column));
  let room = columns - shown.reduce((sum, { width }) => sum + width + GAP, -GAP);
  const [names] = shown;
  if (room < 0 && names !== undefined) narrow(names, Math.max(NAME_WIDTH_MIN, names.width + room));
  for (const other of others) {
    const next = fill(rows, other);
    if (next.width + GAP > room) continue;
    shown.push(next);
    room -= next.width + GAP;
  }
  return lines(shown, colours);
}

/** The chosen columns, however wide they are. */
export function chosenTable(
  rows: readonly StatusRow[],
  names: readonly ColumnName[],
  colours: boolean,
): string[] {
  const columns = names.map((name): Column => COLUMNS[name]);
  return lines(
    columns.map((column) => fill(rows, column)),
    colours,
  );
}

/** Breaks a sentence at spaces; further lines begin with `indent`. */
export function wrap(text: string, columns: number, indent = '  '): string[] {
  const wrapped: string[] = [];
  let line = '';
  for (const word of text.split(' ')) {
    const longer = line === '' ? word : `${line} ${word}`;
    if (longer.length <= columns || line.trim() === '') line = longer;
    else {
      wrapped.push(line);
      line = `${indent}${word}`;
    }
  }
  return [...wrapped, line];
}

/** The first `columns` characters of a line, with the colours on them. */
export function truncate(line: string, columns: number): string {
  let room = columns;
  // biome-ignore lint/suspicious/noControlCharactersInRegex: colours begin with one.
  return line.replace(/\x1b\[[0-9;]*m|./gsu, (part) => (part.length > 2 || room-- > 0 ? part : ''));
}

interface Filled {
  /** The title, then a cell for each row. */
  cells: string[];
  width: number;
  readonly colours: readonly string[];
}

function fill<Row>(rows: readonly Row[], column: Column<Row>): Filled {
  const cells = [column.title, ...rows.map((row) => printable(column.cell(row)))];
  const colours = ['', ...rows.map((row) => COLOURS[column.level?.(row) ?? 'good'])];
  return { cells, colours, width: Math.max(...cells.map(({ length }) => length)) };
}

/** Shortens cells in the middle, because names of logical volumes differ at their ends. */
function narrow(column: Filled, width: number): void {
  const end = Math.floor((width - 1) / 2);
  column.cells = column.cells.map((cell) =>
    cell.length <= width ? cell : `${cell.slice(0, width - 1 - end)}…${cell.slice(-end)}`,
  );
  column.width = width;
}

function lines(columns: readonly Filled[], colours: boolean): string[] {
  return (columns[0]?.cells ?? []).map((_, row) =>
    columns
      .map(({ cells, width, colours: codes }, i) => {
        const cell = cells[row] as string;
        const code = colours ? (codes[row] as string) : '';
        const padding = i === columns.length - 1 ? '' : ' '.repeat(width - cell.length + GAP);
        return `${code === '' ? cell : `\x1b[${code}m${cell}\x1b[39;22m`}${padding}`;
      })
      .join(''),
  );
}
