import { RegionBitmap } from '@dmlog/bitmap';
import { type NodeState, Presence } from './node-state.js';

/** Limit on the regions that one node may have leased. */
export const LEASE_MAX = 64;

/** Limit on the regions that `Leases.hasWork` scans. */
const SCAN_MAX = 256;

/**
 * Which node may recover which regions (rule: no recovery under a write). A region is leased to one node, and
 * never while a node has it marked.
 */
export class Leases {
  /** Regions that some node has leased. */
  readonly regions: RegionBitmap;
  /** The region at which the next search for work starts. */
  searchFrom = 0;
  readonly #work: RegionBitmap;
  readonly #nodes: ReadonlyMap<number, NodeState>;

  /** `work`: regions that may be leased. */
  constructor(work: RegionBitmap, nodes: ReadonlyMap<number, NodeState>) {
    this.regions = new RegionBitmap(work.regionCount, { searchZeros: false });
    this.#work = work;
    this.#nodes = nodes;
  }

  /** The node that has the region leased, or 0. */
  lessee(region: number): number {
    if (!this.regions.get(region)) return 0;
    for (const node of this.#nodes.values()) if (node.leases.includes(region)) return node.nodeId;
    return 0;
  }

  /**
   * Leases up to `want` regions altogether to the node. `preferred` comes first if it is available; −1: none.
   */
  give(node: NodeState, want: number, preferred: number): void {
    if (node.presence !== Presence.LIVE) return;
    const limit = Math.min(want, LEASE_MAX);
    if (preferred >= 0 && node.leases.length < limit && this.#canLease(preferred))
      this.#lease(node, preferred);
    let wrapped = false;
    let region = this.#work.nextOne(Math.min(this.searchFrom, this.#work.regionCount));
    const begin = this.searchFrom;
    // Bounded: each region is visited once.
    while (node.leases.length < limit) {
      if (region < 0 || (wrapped && region >= begin)) {
        if (wrapped || begin === 0) break;
        wrapped = true;
        region = this.#work.nextOne(0);
        continue;
      }
      if (this.#canLease(region)) this.#lease(node, region);
      this.searchFrom = region + 1;
      region = this.searchFrom >= this.#work.regionCount ? -1 : this.#work.nextOne(this.searchFrom);
    }
  }

  /**
   * Whether a node that asks now might get a region. The search is bounded, and returns true if it reaches
   * its limit.
   */
  hasWork(): boolean {
    let region = this.#work.nextOne(0);
    for (let scanned = 0; region >= 0; scanned++) {
      if (scanned > SCAN_MAX || this.#canLease(region)) return true;
      region = this.#work.nextOne(region + 1);
    }
    return false;
  }

  /** The node gives all its leases back. */
  release(node: NodeState): void {
    for (const region of node.leases) this.regions.clear(region);
    if (node.leases.length > 0) this.searchFrom = 0;
    node.leases = [];
  }

  /** Ends one lease. False if the node does not have the region leased: the message came late, or twice. */
  take(node: NodeState, region: number): boolean {
    const at = node.leases.indexOf(region);
    if (at < 0) return false;
    node.leases.splice(at, 1);
    this.regions.clear(region);
    return true;
  }

  #canLease(region: number): boolean {
    if (!this.#work.get(region) || this.regions.get(region)) return false;
    for (const node of this.#nodes.values()) if (node.marks.get(region)) return false;
    return true;
  }

  #lease(node: NodeState, region: number): void {
    node.leases.push(region);
    this.regions.set(region);
  }
}
