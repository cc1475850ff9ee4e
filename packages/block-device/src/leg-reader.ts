import { SECTOR_BYTES } from '@dmlog/base';
import { alignedBuffer } from './aligned.js';
import { LogDevice } from './log-device.js';

/** A leg of a live mirror, read past all caches. */
export interface LegReader {
  /** `major:minor` */
  readonly number: string;
  /**
   * Sectors counted from the mirror's beginning. The bytes are good until the next read. Null: they cannot be
   * read.
   */
  read(sector: number, sectors: number): Promise<Uint8Array | null>;
  close(): Promise<void>;
}

/** A table's leg: its device, and where the mirror begins on it. */
export interface ReadLegPlace {
  readonly number: string;
  readonly offsetSectors: number;
}

/** @throws DeviceError where the device is not there. */
export async function openLeg({ number, offsetSectors }: ReadLegPlace): Promise<LegReader> {
  const device = await LogDevice.open(number, { writable: false });
  let buffer = alignedBuffer(1);
  return {
    number,
    read: async (sector, sectors) => {
      const bytes = sectors * SECTOR_BYTES;
      if (buffer.byteLength < bytes) buffer = alignedBuffer(bytes);
      try {
        await device.read(buffer, 0, bytes, (offsetSectors + sector) * SECTOR_BYTES);
        return buffer.subarray(0, bytes);
      } catch (error) {
        if ((error as { code?: unknown }).code === 'ERR_LOG_DEVICE_READ') return null;
        throw error;
      }
    },
    close: () => device.close(),
  };
}
