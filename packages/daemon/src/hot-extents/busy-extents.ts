/** Chooses the extents that are worth being hot. Pure: time is counted in windows. */
import { mergeRuns, type RegionRun, type RegionRuns } from '@dmlog/log/internal';

/** The length of a window. */
export const WINDOW_MS = 250;
/** The limit is split into this many extents at least, and fewer than twice as many. */
const EXTENTS_MIN = 64;
/** The most extents whose marks are counted at once. A workload that touches more counts as scattered. */
const COUNTED_MAX = 4096;
/** An extent is a candidate if it was written in two of the three windows before. A stream has left it by then. */
const CANDIDATE_HISTORIES: readonly number[] = [0b011, 0b101, 0b110, 0b111];
/**
 * Each change holds writes for a moment. So it has to save this many marks in a window, and this share of all
 * marks.
 */
const GAIN_MIN = 4;
const GAIN_SHARE_MIN = 1 / 8;
/** Hot extents give way to others no sooner than this after the last change. */
const EVICTION_WINDOWS = 12;
/** All extents cool if they got fewer writes than this in {@link IDLE_WINDOWS} windows. */
const IDLE_WRITES = 8;
const IDLE_WINDOWS = 12;

interface Usage {
  /** Marks in this window. */
  marks: number;
  /** Marks of earlier windows. Each window halves it. */
  score: number;
  /** A bit for each of the last three windows in which it was marked. */
  history: number;
}

type Candidate = readonly [extent: number, usage: Usage];

/**
 * The daemon sees the marks of cold extents. Of hot ones it sees only the sum of their writes. So they cool
 * all together when that sum is small, and the oldest give way when cold extents are busier.
 *
 * Candidates are ranked by earlier windows, and judged by the present one. Scattered writes therefore make
 * nothing hot.
 */
export class BusyExtents {
  readonly regionCount: number;
  /** The most regions that may be hot. */
  readonly regionsMax: number;
  readonly #extentRegions: number;
  readonly #extentsMax: number;
  readonly #usage = new Map<number, Usage>();
  #marks = 0;
  /** The hot extents, oldest first. */
  #order: number[] = [];
  /** Hot writes in each of the last windows since the last change. */
  #hotWrites: number[] = [];

  constructor(regionCount: number, regionsMax: number) {
    this.regionCount = regionCount;
    this.regionsMax = regionsMax;
    this.#extentRegions = 2 ** Math.max(0, Math.floor(Math.log2(regionsMax / EXTENTS_MIN)));
    this.#extentsMax = Math.floor(regionsMax / this.#extentRegions);
  }

  /** Cold extents were written in the last windows. */
  get isWritten(): boolean {
    return this.#usage.size > 0;
  }

  /** The kernel has marked a region. */
  marked(region: number): void {
    this.#marks++;
    const extent = Math.floor(region / this.#extentRegions);
    const usage = this.#usage.get(extent);
    if (usage !== undefined) usage.marks++;
    else if (this.#usage.size < COUNTED_MAX && region < this.regionCount)
      this.#usage.set(extent, { marks: 1, score: 0, history: 0 });
  }

  /** Ends a window, in which the regions `hot` got `hotWrites`. Returns the regions that should be hot. */
  choose(hot: RegionRuns, hotWrites: number): RegionRuns {
    this.#hotWrites = [...this.#hotWrites, hotWrites].slice(-Math.max(IDLE_WINDOWS, EVICTION_WINDOWS));
    const next = this.#adopt(hot) ? this.#next(hotWrites) : [];
    if (next !== this.#order) this.#hotWrites = [];
    this.#order = next;
    this.#marks = 0;
    for (const [extent, usage] of this.#usage) {
      usage.history = ((usage.history << 1) | Math.min(1, usage.marks)) & 0b111;
      usage.score = usage.score / 2 + usage.marks;
      usage.marks = 0;
      if (usage.history === 0) this.#usage.delete(extent);
    }
    return mergeRuns(next.map((extent) => this.#runOf(extent)));
  }

  #runOf(extent: number): RegionRun {
    return [extent * this.#extentRegions, Math.min(this.regionCount, (extent + 1) * this.#extentRegions)];
  }

  /**
   * Adopts the regions that are hot. False: they were chosen under another limit, and do not fit this one.
   */
  #adopt(hot: RegionRuns): boolean {
    const size = this.#extentRegions;
    const extents = new Set<number>();
    for (const [from, to] of hot) {
      if (from % size !== 0 || (to % size !== 0 && to !== this.regionCount)) return false;
      if (extents.size + Math.ceil((to - from) / size) > this.#extentsMax) return false;
      for (let extent = from / size; extent * size < to; extent++) extents.add(extent);
    }
    this.#order = [...new Set([...this.#order.filter((extent) => extents.has(extent)), ...extents])];
    return true;
  }

  /** Returns `#order` itself if nothing is to change. */
  #next(hotWrites: number): number[] {
    const hot = this.#order;
    const recent = this.#hotWrites;
    const isIdle = recent.length >= IDLE_WINDOWS && recent.reduce((sum, n) => sum + n) < IDLE_WRITES;
    const kept = isIdle && hot.length > 0 ? [] : hot;
    const candidates = [...this.#usage]
      .filter(([extent, { history }]) => CANDIDATE_HISTORIES.includes(history) && !hot.includes(extent))
      .sort(([, a], [, b]) => b.score - a.score);
    const added = this.#worthHeating(candidates.slice(0, this.#extentsMax - kept.length), 0);
    if (added.length > 0) return [...kept, ...added];
    if (recent.length < EVICTION_WINDOWS || kept.length === 0) return kept;
    const busiest = candidates.slice(0, this.#extentsMax).filter(([, { marks }]) => marks > 0);
    const evicted = Math.max(0, kept.length + busiest.length - this.#extentsMax);
    const others = this.#worthHeating(busiest, (2 * hotWrites * evicted) / kept.length);
    return others.length > 0 ? [...kept.slice(evicted), ...others] : kept;
  }

  /** Those of the candidates that are still written, if they save enough marks together. Else none. */
  #worthHeating(candidates: readonly Candidate[], gainMin: number): number[] {
    const gain = candidates.reduce((sum, [, { marks }]) => sum + marks, 0);
    if (gain < Math.max(gainMin, GAIN_MIN, this.#marks * GAIN_SHARE_MIN)) return [];
    return candidates.flatMap(([extent, { marks }]) => (marks > 0 ? extent : []));
  }
}
