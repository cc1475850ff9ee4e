import { SECTOR_BYTES, sleep } from '@dmlog/base';
import type { LegIo, LegPlace, NamedLeg } from '@dmlog/block-device/internal';
import { newId } from '@dmlog/mirrors/internal';

/** Regions of 512 KiB. */
export const REGION_SECTORS = 1024;
const REGION_BYTES = REGION_SECTORS * SECTOR_BYTES;
/** Label and log lie ahead of the data. */
export const DATA_OFFSET_SECTORS = 8192;
/** Linux gives no driver this major number, so nothing in the demo can reach a real device. */
export const DEMO_MAJOR = 4008;
/** How long the daemon's reads and writes take. */
const IO_MS = 2;

/** A disk in memory. The content of a region is one number: that of the write which made it. */
export class ModelledDisk {
  readonly name: string;
  readonly deviceNumber: string;
  /** In its label. */
  readonly id = newId();
  readonly regions: Uint32Array;
  readonly #head = new Uint8Array(DATA_OFFSET_SECTORS * SECTOR_BYTES);
  /** False: all I/O fails. */
  works = true;
  /** Regions that the daemon has written. */
  copiedRegions = 0;

  constructor(name: string, minor: number, regionCount: number) {
    this.name = name;
    this.deviceNumber = `${DEMO_MAJOR}:${minor}`;
    this.regions = new Uint32Array(regionCount);
  }

  /** What sysfs and its label show. */
  get facts(): NamedLeg {
    const { name, deviceNumber, id } = this;
    return { name, deviceNumber, identity: id, sequence: 1, isStandIn: false };
  }

  /** What lies ahead of the data, byte for byte. */
  get head() {
    const transfer = async (move: () => void): Promise<void> => {
      await sleep(0);
      if (!this.works) throw new Error(`${this.name}: input/output error`);
      move();
    };
    return {
      name: this.name,
      read: (target: Uint8Array, at: number) =>
        transfer(() => target.set(this.#head.subarray(at, at + target.byteLength))),
      write: (source: Uint8Array, at: number) => transfer(() => this.#head.set(source, at)),
      close: async () => {},
    };
  }

  /** A write of the kernel. False: it has failed. */
  write(region: number, content: number): boolean {
    if (this.works) this.regions[region] = content;
    return this.works;
  }

  /** For the daemon's copier, which moves whole regions. Only the first word of each is filled. */
  open(place: LegPlace): LegIo {
    const transfer = async (data: Uint8Array, position: number, move: Move): Promise<void> => {
      await sleep(IO_MS);
      if (!this.works) throw new Error(`${this.name}: input/output error`);
      const view = new DataView(data.buffer, data.byteOffset, data.byteLength);
      for (let at = 0; at < data.byteLength; at += REGION_BYTES)
        move(view, at, (position + at) / REGION_BYTES);
    };
    return {
      place,
      read: (target, position) =>
        transfer(target, position, (view, at, region) => view.setUint32(at, this.regions[region] as number)),
      write: (source, position) =>
        transfer(source, position, (view, at, region) => {
          this.regions[region] = view.getUint32(at);
          this.copiedRegions++;
        }),
      close: async () => {},
    };
  }
}

type Move = (view: DataView, at: number, region: number) => void;
