import { createHash } from 'node:crypto';
import { SECTOR_BYTES, sleep } from '@dmlog/base';
import type { LegIo, LegPlace, NamedLeg } from '@dmlog/block-device/internal';
import { LEG_IDENTITY_BYTES } from '@dmlog/log/internal';

/** Regions of 512 KiB. */
export const REGION_SECTORS = 1024;
const REGION_BYTES = REGION_SECTORS * SECTOR_BYTES;
/** Linux gives no driver this major number, so nothing in the demo can reach a real device. */
export const DEMO_MAJOR = 4008;
/** How long the daemon's reads and writes take. */
const IO_MS = 2;

/** A disk in memory. The content of a region is one number: that of the write which made it. */
export class ModelledDisk {
  readonly name: string;
  readonly deviceNumber: string;
  readonly regions: Uint32Array;
  /** False: all I/O fails. */
  works = true;
  /** Regions that the daemon has written. */
  copiedRegions = 0;

  constructor(name: string, minor: number, regionCount: number) {
    this.name = name;
    this.deviceNumber = `${DEMO_MAJOR}:${minor}`;
    this.regions = new Uint32Array(regionCount);
  }

  /** What sysfs would tell. */
  get facts(): NamedLeg {
    const { name, deviceNumber } = this;
    const identity = createHash('sha256')
      .update(name)
      .digest('hex')
      .slice(0, 2 * LEG_IDENTITY_BYTES);
    return { name, deviceNumber, identity, sequence: 1, isStandIn: false };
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
