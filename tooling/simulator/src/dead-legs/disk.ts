import { BLOCKS } from '../legs.js';
import type { Random } from '../random.js';
import type { BlockDevice } from '../system/system.js';

/** A disk that all nodes share: for each block the number of the last write that reached it. */
export class Disk {
  readonly name: string;
  readonly visible: number[];
  /** What is left without the volatile cache. */
  readonly durable: number[];
  /** An `unplugged` disk is no device of any machine. A `dead` one fails all I/O, and no boot finds it. */
  state: 'plugged' | 'unplugged' | 'dead' = 'plugged';
  /** Nodes whose path to the disk fails. The disk keeps its cache. */
  readonly cutFor = new Set<number>();
  /** Regions that fail reads until they are written. */
  readonly bad = new Set<number>();
  /** Called at the next flush. True: that flush fails. */
  failsFlush: (() => boolean) | null = null;
  /** Its files in sysfs, if they do not tell its name. */
  readonly attributes: Readonly<Record<string, string>> | null = null;

  constructor(name: string, regionCount: number, content: number, hasCache: boolean) {
    this.name = name;
    this.visible = Array<number>(regionCount * BLOCKS).fill(content);
    this.durable = hasCache ? [...this.visible] : this.visible;
  }

  get worksForAll(): boolean {
    return this.state === 'plugged' && this.cutFor.size === 0;
  }

  /** Each block in the cache is lost, or gets to the medium. */
  losePower(random: Random): void {
    const { visible, durable } = this;
    for (const [block, value] of visible.entries()) {
      if (random.chance(0.5)) durable[block] = value;
      else visible[block] = durable[block] as number;
    }
  }
}

/** A block device of one machine. It leads to a disk, or to none: then it fails all I/O. */
export class DiskPath implements BlockDevice {
  readonly number: string;
  readonly attributes: Readonly<Record<string, string>>;
  /** Null: an `error` target, or the disk was unplugged. A disk that comes back is another device. */
  disk: Disk | null;
  claimedBy: { readonly dead?: boolean } | null = null;
  writesEnded = 0;
  readsEnded = 0;
  readonly #nodeId: number;

  constructor(nodeId: number, number: string, attributes: Record<string, string>, disk: Disk | null) {
    this.#nodeId = nodeId;
    this.number = number;
    this.attributes = attributes;
    this.disk = disk;
  }

  get name(): string {
    return this.attributes['dm/name'] ?? this.disk?.name ?? this.number;
  }

  get isStandIn(): boolean {
    return this.attributes['table'] !== undefined;
  }

  get works(): boolean {
    return this.disk?.state === 'plugged' && !this.disk.cutFor.has(this.#nodeId);
  }

  canRead(region: number): boolean {
    return this.works && !(this.disk as Disk).bad.has(region);
  }

  read(region: number): readonly number[] {
    return (this.disk as Disk).visible.slice(region * BLOCKS, (region + 1) * BLOCKS);
  }

  write(block: number, value: number): void {
    const { visible, bad } = this.disk as Disk;
    visible[block] = value;
    bad.delete(Math.floor(block / BLOCKS));
  }

  flush(): boolean {
    const { visible, durable, failsFlush } = this.disk as Disk;
    if (failsFlush?.() === true) return false;
    for (const [block, value] of visible.entries()) durable[block] = value;
    return true;
  }
}
