import type { LogRegions, LogStatus } from '@dmlog/control';
import { knowsRegions } from '@dmlog/control/internal';
import { element, formatCount, setText } from './dom.js';

const CELL_PX = 9;
const LEGEND_PX = 12;
/** A single region among a million must be seen. */
const SHARE_MIN = 0.4;

/** The regions of one cell. */
interface Cell {
  readonly from: number;
  readonly size: number;
  /** In sync, and not clean. */
  readonly dirty: number;
  readonly outOfSync: number;
  readonly isCopying: boolean;
}

const CLEAN: Cell = { from: 0, size: 1, dirty: 0, outOfSync: 0, isCopying: false };
const LEGEND: Readonly<Record<string, Cell>> = {
  dirty: { ...CLEAN, dirty: 1 },
  outOfSync: { ...CLEAN, outOfSync: 1 },
  copying: { ...CLEAN, isCopying: true },
};

/** The map of one log's regions, and the part of them that it shows. */
export class RegionMap {
  readonly #canvas = element<HTMLCanvasElement>('map');
  #regionCount = 0;
  #from = 0;
  /** Null: all regions, however the mirror grows. */
  #length: number | null = null;
  #cells: readonly Cell[] = [];
  #columns = 1;
  #cellPx = CELL_PX;

  /** @param onZoomed called when the map needs other regions. */
  constructor(onZoomed: () => void) {
    this.#canvas.addEventListener('click', (event) => {
      const cell = this.#cellAt(event);
      if (cell === undefined) return;
      this.zoom(1 / 8, cell.from + cell.size / 2);
      onZoomed();
    });
    this.#canvas.addEventListener('mousemove', (event) =>
      setText(element('cell'), textOf(this.#cellAt(event))),
    );
    this.#canvas.addEventListener('mouseleave', () => setText(element('cell'), ''));
  }

  showAll(): void {
    this.#from = 0;
    this.#length = null;
  }

  zoom(factor: number, middle = this.#from + this.#shown / 2): void {
    this.#length = Math.max(1, Math.min(this.#regionCount, Math.round(this.#shown * factor)));
    this.#moveTo(middle - this.#length / 2);
  }

  /** Moves by this share of what is shown. */
  move(share: number): void {
    this.#moveTo(this.#from + this.#shown * share);
  }

  /** What to ask `/api/regions` for. */
  query({ luid, regionCount }: LogStatus): URLSearchParams {
    this.#regionCount = regionCount;
    this.#moveTo(this.#from);
    const { clientWidth, clientHeight } = this.#canvas;
    const cells =
      Math.max(8, Math.floor(clientWidth / CELL_PX)) * Math.max(1, Math.floor(clientHeight / CELL_PX) - 1);
    const [from, to] = [this.#from, this.#from + this.#shown];
    return new URLSearchParams({ log: luid, from: `${from}`, to: `${to}`, cells: `${cells}` });
  }

  draw(log: LogStatus | undefined, regions: LogRegions | null): void {
    const canvas = this.#canvas;
    const style = getComputedStyle(document.documentElement);
    const colour = (name: string): string => style.getPropertyValue(`--${name}`).trim();
    for (const sample of document.querySelectorAll<HTMLCanvasElement>('.legend canvas'))
      paintCell(cleared(sample), colour, [0, 0, LEGEND_PX], LEGEND[sample.dataset['state'] ?? ''] ?? CLEAN);
    const paint = cleared(canvas);
    this.#cells = [];
    if (log === undefined || regions === null) return setText(element('range'), 'no log');
    if (!knowsRegions(log))
      return setText(element('range'), 'not known while this node does not take part in the log');
    this.#cells = cellsOf(regions);
    this.#layOut();
    const px = this.#cellPx;
    this.#cells.forEach((cell, i) => {
      paintCell(paint, colour, [(i % this.#columns) * px, Math.floor(i / this.#columns) * px, px - 1], cell);
    });
    const sum = (key: 'dirty' | 'outOfSync'): string =>
      formatCount(this.#cells.reduce((n, cell) => n + cell[key], 0));
    const range = `${formatCount(regions.from)} to ${formatCount(regions.to - 1)} of ${formatCount(regions.regionCount)}`;
    const text = `${log.dmName ?? log.uuid}: regions ${range}, ${formatCount(regions.regionsPerCell)} in a cell; ${sum('dirty')} dirty, ${sum('outOfSync')} out of sync`;
    setText(element('range'), text);
    canvas.setAttribute('aria-label', `Map of ${text}`);
    canvas.dataset['cells'] = String(this.#cells.length);
  }

  get #shown(): number {
    return Math.min(this.#length ?? this.#regionCount, this.#regionCount);
  }

  #moveTo(from: number): void {
    this.#from = Math.max(0, Math.min(this.#regionCount - this.#shown, Math.round(from)));
  }

  /** Chooses the largest whole size of a cell at which all cells fit. */
  #layOut(): void {
    const { clientWidth, clientHeight } = this.#canvas;
    for (this.#cellPx = 3 * CELL_PX; ; this.#cellPx--) {
      this.#columns = Math.max(1, Math.floor(clientWidth / this.#cellPx));
      const rows = Math.ceil(this.#cells.length / this.#columns);
      if (rows * this.#cellPx <= clientHeight || this.#cellPx === 2) return;
    }
  }

  #cellAt({ offsetX, offsetY }: MouseEvent): Cell | undefined {
    const [column, row] = [Math.floor(offsetX / this.#cellPx), Math.floor(offsetY / this.#cellPx)];
    return column < this.#columns ? this.#cells[row * this.#columns + column] : undefined;
  }
}

function cellsOf({ from: first, to, regionsPerCell, inSync, clean, recovering }: LogRegions): Cell[] {
  return inSync.map((inSyncHere, i) => {
    const from = first + i * regionsPerCell;
    const size = Math.min(regionsPerCell, to - from);
    const isCopying = recovering !== null && recovering >= from && recovering < from + size;
    return { from, size, dirty: inSyncHere - (clean[i] ?? 0), outOfSync: size - inSyncHere, isCopying };
  });
}

function textOf(cell: Cell | undefined): string {
  if (cell === undefined) return '';
  const { from, size, dirty, outOfSync } = cell;
  const which =
    size === 1
      ? `region ${formatCount(from)}`
      : `regions ${formatCount(from)} to ${formatCount(from + size - 1)}`;
  return `${which}: ${formatCount(size - dirty - outOfSync)} clean, ${formatCount(dirty)} dirty, ${formatCount(outOfSync)} out of sync`;
}

/** Empties a canvas. Its unit is a CSS pixel from then on. */
function cleared(canvas: HTMLCanvasElement): CanvasRenderingContext2D {
  canvas.width = canvas.clientWidth * devicePixelRatio;
  canvas.height = canvas.clientHeight * devicePixelRatio;
  const paint = canvas.getContext('2d') as CanvasRenderingContext2D;
  paint.scale(devicePixelRatio, devicePixelRatio);
  return paint;
}

/**
 * States differ in lightness and in shape, too. Dirty fills from below and is striped, out of sync is solid,
 * and what is being copied has a hole.
 */
function paintCell(
  paint: CanvasRenderingContext2D,
  colour: (name: string) => string,
  [x, y, px]: readonly [x: number, y: number, px: number],
  { size, dirty, outOfSync, isCopying }: Cell,
): void {
  const fill = (name: string, regions: number): void => {
    const height = regions === 0 ? 0 : Math.round(px * Math.max(SHARE_MIN, regions / size));
    paint.fillStyle = colour(name);
    paint.fillRect(x, y + px - height, px, height);
  };
  fill('clean', size);
  if (dirty > 0) fill('dirty', dirty + outOfSync);
  fill('out-of-sync', outOfSync);
  if (isCopying) {
    fill('copying', size);
    paint.fillStyle = colour('mark');
    paint.fillRect(x + px / 3, y + px / 3, px / 3, px / 3);
  } else if (dirty > 0 && outOfSync === 0) {
    paint.strokeStyle = colour('mark');
    paint.beginPath();
    paint.moveTo(x, y + px);
    paint.lineTo(x + 0.6 * px, y + 0.6 * px);
    paint.stroke();
  }
}
