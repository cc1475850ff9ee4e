import { LABEL_SLOTS } from '@dmlog/legs/internal';
import type { DiskPath } from '../dead-legs/disk.js';
import { SimulationFailure } from '../failure.js';
import { FAILURE } from '../store-io.js';
import { PAGE_BYTES, SECTOR_BYTES } from '../system/pages.js';
import { type BlockDevice, caller } from '../system/system.js';
import type { LabelledDisk } from './disk.js';
import type { LabelSite } from './site.js';

interface Write {
  readonly process: object;
  readonly path: DiskPath;
  /** Null: it did not work when the write began. */
  readonly disk: LabelledDisk | null;
  readonly source: Uint8Array;
  readonly position: number;
}

/** Reads and synchronous writes of whole disks, by the processes of one boot. */
export class DiskIo {
  readonly dataOffsetBytes: number;
  readonly #site: LabelSite;
  readonly #nodeId: number;
  readonly #writes = new Set<Write>();

  constructor(site: LabelSite, nodeId: number) {
    this.#site = site;
    this.#nodeId = nodeId;
    this.dataOffsetBytes = site.parameters.layout.dataOffsetSectors * SECTOR_BYTES;
  }

  get isWriting(): boolean {
    return this.#writes.size > 0;
  }

  /** A process other than `command` is writing a label or a copy of the log. */
  isDaemonWriting(command: object | null): boolean {
    return (
      this.isWriting &&
      [...this.#writes].some(
        ({ process, position }) => process !== command && position < this.dataOffsetBytes,
      )
    );
  }

  isData(position: number, length: number): boolean {
    const from = position - this.dataOffsetBytes;
    return from >= 0 && from + length <= this.#site.parameters.regionCount * PAGE_BYTES;
  }

  read(device: BlockDevice, target: Uint8Array, position: number): number {
    const disk = (device as DiskPath).disk as LabelledDisk;
    for (let at = 0; at < target.length; at += PAGE_BYTES) target.set(disk.readPage(position + at), at);
    return target.length;
  }

  /** It lands after a while, and in part if the disk fails meanwhile. The process hears of it a step later. */
  async write(
    device: BlockDevice,
    source: Uint8Array,
    position: number,
    isSynchronous: boolean,
  ): Promise<number> {
    const { random, parameters, fail } = this.#site;
    if (!isSynchronous) fail(new SimulationFailure('I1', `a write at byte ${position} may stay in a cache`));
    const [process, path] = [caller(), device as DiskPath];
    const write = { process, path, disk: path.works ? (path.disk as LabelledDisk) : null, source, position };
    this.#writes.add(write);
    await new Promise<void>((resolve) => process.io.after(random.below(parameters.logWriteMsMax), resolve));
    const isWhole = this.#land(write, false);
    await process.later(() => {});
    if (!isWhole) throw FAILURE;
    return source.length;
  }

  /** The writes of processes that have died end before anything else happens, or are torn with the machine. */
  endOrphans(withMachine: boolean): void {
    for (const write of this.#writes)
      if ((write.process as { dead: boolean }).dead) this.#land(write, withMachine);
  }

  #land(write: Write, isCut: boolean): boolean {
    const { random, coverage, story } = this.#site;
    const { path, disk, source, position } = write;
    this.#writes.delete(write);
    if (disk === null) return false;
    const isWhole = path.works && !isCut;
    const share = isWhole ? 1 : random.pick([0, 0.5, 0.5, 1]);
    for (let at = 0; at < source.length; at += PAGE_BYTES)
      disk.writePage(
        position + at,
        source.subarray(at, at + PAGE_BYTES),
        () => isWhole || random.chance(share),
      );
    const [region, isLabel] = [disk.regionAt(position), LABEL_SLOTS.includes(position)];
    if (region !== null && source.length === PAGE_BYTES)
      coverage.saw('region made equal before its first write');
    else if (share === 0.5)
      coverage.saw(isLabel ? 'write of a label torn' : 'write of a copy of the log torn');
    story?.(
      `node ${this.#nodeId}   ${disk.name} ${isWhole ? 'takes' : 'tears'} ${region !== null ? `region ${region}` : isLabel ? this.#describeLabel(disk) : `byte ${position}: ${this.#describeCopy(disk)}`}`,
    );
    return isWhole;
  }

  #nameOf(id: string | null): string {
    const { disks, otherDisks } = this.#site;
    return [...disks, ...otherDisks].find(({ label }) => label?.leg === id)?.name ?? `${id?.slice(0, 4)}`;
  }

  #describeLabel({ label }: LabelledDisk): string {
    if (label === null) return 'no label';
    const legs = label.legs.map(({ id, state }) => `, ${this.#nameOf(id)} ${state}`).join('');
    return `a label: epoch ${label.epoch}, settled ${label.settled}${legs}, witness ${this.#nameOf(label.witness)}`;
  }

  #describeCopy(disk: LabelledDisk): string {
    const regions = Array.from({ length: this.#site.parameters.regionCount }, (_, region) =>
      disk.isClean(region) ? (disk.isWritten(region) ? 'c' : '-') : 'D',
    );
    const legs = (disk.record?.devices ?? []).map(
      ({ identity, staleSince }) =>
        `, ${this.#nameOf(identity)} ${staleSince === null ? 'complete' : 'stale'}`,
    );
    return `${regions.join('')}${legs.join('')}, ${disk.record?.inTable} in the table`;
  }
}
