import type { OpenedStore } from '@dmlog/daemon/internal';
import type { Device } from './device.js';
import { legViews } from './leg-views.js';
import { type BlockWrite, LOG_BLOCK_BYTES } from './log-disk.js';
import { FAILURE, type StoreIo, writeBlocks } from './store-io.js';

/** Chance that a daemon is to hand over its place while it waits for a flush that fails. */
const FAILS_AT_HAND_OVER = 0.2;
/** The flush lasts up to so long, and the next daemon may ask for the place meanwhile. */
const SUCCESSION_MS = 50;

/** The log device at `path`, and the legs of its mirror, as a daemon has them. */
export function openStore(devices: readonly Device[], path: string, io: StoreIo): OpenedStore {
  const device = devices.find(({ volume }) => volume.parameters.logDevice === path);
  const disk = device?.volume.disk ?? null;
  if (device === undefined || disk === null) throw new Error(`there is no ${path}`);
  const { legs, onImageWritten, parameters } = device.volume;
  const { later } = io;
  const { story } = device.machine.around;
  const onPut = ({ offset }: BlockWrite, isTorn: boolean): void => {
    story?.(`node ${device.nodeId}  daemon writes the log device${device.label} at byte ${offset}`);
    // Only a fence kills a machine in the middle of a late write.
    if (!isTorn || device.machine.around.parameters.fencing !== undefined) onImageWritten(device, offset);
  };
  return {
    store: {
      deviceNumber: parameters.logDevice,
      readImage: (image, done) =>
        later(() => {
          io.unsettled();
          if (disk.failing) return done(FAILURE);
          image.set(disk.media.subarray(0, image.byteLength));
          done(null);
        }),
      writeRuns: (image, runs, count, done) =>
        writeBlocks({ disk, blocks: disk.blocksOf(image, runs, count), onPut }, io, device.random, done),
      close: () => {},
    },
    legs: {
      ...(device.machine.around.parameters.disks === null ? {} : legViews(device, io)),
      flush: (done) => {
        let lastsMs = 0;
        if (device.machine.failsAtHandOver && device.random.chance(FAILS_AT_HAND_OVER)) {
          device.machine.isToHandOver = true;
          legs.failsFlush[1] = true;
          lastsMs = 1 + device.random.below(SUCCESSION_MS);
        }
        later(() => {
          const begun = legs.snapshot();
          const end = (isHeard = true): void => {
            if (!io.flushes.delete(end)) return;
            const isFlushed = legs.flushBoth(begun, !device.volume.isOut(device));
            if (isHeard) done(isFlushed ? null : FAILURE);
          };
          io.flushes.add(end);
          if (lastsMs === 0 && legs.failsFlush[1] === true) device.machine.isWitness = true;
          if (lastsMs === 0) later(end);
          else io.after(lastsMs, end);
        });
      },
      invalidate: () => {},
      close: () => {},
    },
    kernelName: parameters.logDevice,
    held: device.kernel.holdsLogDevice,
    sizeBytes: disk.media.byteLength,
    logicalBlockBytes: LOG_BLOCK_BYTES,
    blockBytes: LOG_BLOCK_BYTES,
  };
}
