/** Reads and writes a mirror's legs past the mirror and past the page cache. */

import { isOwnFault, SECTOR_BYTES } from '@dmlog/base';
import type { RecordedLeg } from '@dmlog/log';
import { closeDescriptor, O, readDescriptor, writeDescriptor } from './descriptor.js';
import { openNumbered } from './direct-disk.js';

export type LegPlace = Pick<RecordedLeg, 'name' | 'offsetSectors'> & { readonly deviceNumber: string };

/** Positions are bytes of the mirror. A transfer that is not whole rejects. */
export interface LegIo {
  readonly place: LegPlace;
  read(target: Uint8Array, position: number): Promise<void>;
  write(source: Uint8Array, position: number): Promise<void>;
  /** Call it when no I/O is under way. Never rejects. */
  close(): Promise<void>;
}

const DIRECT = O.O_DIRECT | O.O_NONBLOCK;

/**
 * Opens all legs, or none. The first is opened for writing only while it is written: udev probes a device
 * anew when a writer closes it.
 */
export async function openLegs(places: readonly LegPlace[], { isReadOnly = false } = {}): Promise<LegIo[]> {
  const legs: LegIo[] = [];
  try {
    for (const place of places) legs.push(await openLegIo(place, !isReadOnly && legs.length > 0));
    return legs;
  } catch (error) {
    await Promise.all(legs.map((leg) => leg.close()));
    throw error;
  }
}

/** Those of these ranges that the leg fails to read. None is longer than `buffer`, which is aligned. */
export async function unreadableOf<Range extends { readonly from: number; readonly length: number }>(
  place: LegPlace,
  ranges: readonly Range[],
  buffer: Uint8Array,
): Promise<Range[]> {
  if (ranges.length === 0) return [];
  const leg = await openLegIo(place, false).catch(throwOwnFault);
  const unreadable: Range[] = [];
  const canRead = ({ from, length }: Range) =>
    leg?.read(buffer.subarray(0, length), from).then(() => true, throwOwnFault);
  try {
    for (const range of ranges) if ((await canRead(range)) !== true) unreadable.push(range);
  } finally {
    await leg?.close();
  }
  return unreadable;
}

function throwOwnFault(error: unknown): null {
  if (isOwnFault(error)) throw error;
  return null;
}

async function openLegIo(place: LegPlace, isWritable: boolean): Promise<LegIo> {
  const { fd } = await openNumbered(place.deviceNumber, DIRECT | (isWritable ? O.O_RDWR : O.O_RDONLY));
  const transfer = async (move: typeof readDescriptor, data: Uint8Array, position: number): Promise<void> => {
    const count = await move(fd, data, 0, data.byteLength, place.offsetSectors * SECTOR_BYTES + position);
    if (count !== data.byteLength) throw new Error(`the device took ${count} of ${data.byteLength} bytes`);
  };
  return {
    place,
    read: (target, position) => transfer(readDescriptor, target, position),
    write: async (source, position) => {
      if (isWritable) return transfer(writeDescriptor, source, position);
      const writable = await openLegIo(place, true);
      await writable.write(source, position).finally(() => writable.close());
    },
    close: () => closeDescriptor(fd).catch(() => undefined),
  };
}
