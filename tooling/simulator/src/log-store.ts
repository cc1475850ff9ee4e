import type { OpenedStore } from '@dmlog/daemon';
import type { Device } from './device.js';
import { legViews } from './leg-views.js';
import { LOG_BLOCK_BYTES, type LogDisk } from './log-disk.js';
import type { StoreIo, StoreWrite } from './store-io.js';

/** Chance that a daemon is to hand over its place while it waits for a flush that fails. */
const FAILS_AT_HAND_OVER = 0.2;
/** The flush lasts up to so long, and the next daemon may ask for the place meanwhile. */
const SUCCESSION_MS = 50;

/** One for all: each error of its own would look at the stack. */
const FAILURE = Object.assign(new Error('simulated I/O error'), { errno: 5 });

/** What the process wrote goes on to the device without it. */
export function putAll({ device, disk, blocks }: StoreWrite): void {
  for (const block of blocks) {
    disk.put(block);
    device.volume.onImageWritten(device, block.offset);
  }
}

/** A mirror's log device and legs as a daemon has them. */
export function openStore(device: Device, disk: LogDisk, io: StoreIo): OpenedStore {
  const { legs, readFails, onImageWritten, parameters } = device.volume;
  const { later } = io;
  const { story } = device.machine.around;
  return {
    store: {
      deviceNumber: parameters.logDevice,
      readImage: (image, done) =>
        later(() => {
          io.unsettled();
          if (readFails()) return done(FAILURE);
          image.set(disk.media.subarray(0, image.byteLength));
          done(null);
        }),
      writeRuns: (image, runs, count, done) => {
        const blocks = disk.blocksOf(image, runs, count);
        const write: StoreWrite = { device, disk, blocks };
        io.begins(write);
        const step = () => {
          if (disk.failing) {
            io.ends(write);
            return done(FAILURE);
          }
          const [block] = blocks.splice(device.random.below(blocks.length), 1);
          if (block !== undefined) {
            story?.(
              `node ${device.nodeId}  daemon writes the log device${device.label} at byte ${block.offset}`,
            );
            disk.put(block);
            onImageWritten(device, block.offset);
          }
          if (blocks.length > 0) return later(step);
          io.ends(write);
          later(() => done(null));
        };
        later(step);
      },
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
          const end = (): void => {
            if (io.flushes.delete(end)) done(legs.flushBoth(begun) ? null : FAILURE);
          };
          io.flushes.add(end);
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
