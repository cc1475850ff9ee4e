import { close, constants, fstat, fsync, open, read, write } from 'node:fs';
import { promisify } from 'node:util';
import { SECTOR_BYTES } from '@dmlog/base';
import { alignedBuffer, LogDevice } from '@dmlog/block-device';
import { BITMAP_OFFSET, HEADER_BYTES } from '@dmlog/log/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';

/**
 * A block device or a file with an image on it. Positions and lengths of writes are multiples of
 * {@link blockBytes}.
 */
export interface ImageSource {
  readonly sizeBytes: number;
  readonly blockBytes: number;
  /** Whether a device-mapper table holds the device now. */
  readonly held: boolean;
  /**
   * `length` bytes from `position`, a multiple of {@link blockBytes}.
   *
   * @param into an `alignedBuffer` of whole blocks, to use in place of a new one.
   */
  read(length: number, position?: number, into?: Uint8Array): Promise<Uint8Array>;
  /** On stable media when it resolves. */
  write(bytes: Uint8Array, position: number): Promise<void>;
  close(): Promise<void>;
}

/**
 * Opens a block device (bypassing the page cache, so that what a live log has written is seen) or a file.
 *
 * @throws DeviceError; errors of the file system.
 */
export async function openSource(path: string, { writable }: { writable: boolean }): Promise<ImageSource> {
  // Without O_NONBLOCK a pipe would block until it has a writer.
  const flags = (writable ? constants.O_RDWR : constants.O_RDONLY) | constants.O_NONBLOCK;
  const fd = await promisify(open)(path, flags).catch((cause: NodeJS.ErrnoException) => {
    if (cause.code !== 'ENOENT') throw cause;
    throw new CommandFailure(
      ExitCode.NO_INPUT,
      `there is no device or file ${path}: the mirror's table names its log device (dmsetup table)`,
      { cause },
    );
  });
  const found = await promisify(fstat)(fd);
  if (found.isBlockDevice()) {
    await promisify(close)(fd);
    return onDevice(await LogDevice.open(path, { writable }));
  }
  if (found.isDirectory()) {
    await promisify(close)(fd);
    throw new CommandFailure(
      ExitCode.SYSTEM,
      `${path} is a directory: name a log device, or a file with its image`,
    );
  }
  if (!found.isFile()) {
    await promisify(close)(fd);
    throw new CommandFailure(
      ExitCode.DATA,
      `${path} is a pipe or a character device: name a log device, or a regular file with its image`,
    );
  }
  return onFile(path, fd, found.size);
}

/** Opens a block device, by path or `major:minor`, for direct I/O. @throws DeviceError */
export async function openDevice(device: string, { writable } = { writable: false }): Promise<ImageSource> {
  return onDevice(await LogDevice.open(device, { writable }));
}

/** Reads whole blocks. An unreadable block reads as zeros, and its position is added to `unreadable`. */
export async function readSkippingBadBlocks(
  source: ImageSource,
  position: number,
  length: number,
  unreadable: Set<number>,
): Promise<Uint8Array> {
  try {
    return await source.read(length, position);
  } catch (error) {
    const { code } = error as { code?: unknown };
    if (code !== 'EIO' && code !== 'ERR_LOG_DEVICE_READ') throw error;
    if (length <= source.blockBytes) {
      unreadable.add(position);
      return new Uint8Array(length);
    }
    const half = Math.ceil(length / source.blockBytes / 2) * source.blockBytes;
    const bytes = new Uint8Array(length);
    bytes.set(await readSkippingBadBlocks(source, position, half, unreadable), 0);
    bytes.set(await readSkippingBadBlocks(source, position + half, length - half, unreadable), half);
    return bytes;
  }
}

function onFile(path: string, fd: number, sizeBytes: number): ImageSource {
  return {
    sizeBytes,
    blockBytes: SECTOR_BYTES,
    held: false,
    read: async (length, position = 0, into) => {
      if (position + length > sizeBytes) throw tooShort(path, sizeBytes);
      const bytes = into?.subarray(0, length) ?? new Uint8Array(length);
      for (let done = 0; done < length; ) {
        const { bytesRead } = await promisify(read)(fd, bytes, done, length - done, position + done);
        if (bytesRead === 0) throw tooShort(path, position + done);
        done += bytesRead;
      }
      return bytes;
    },
    write: async (bytes, position) => {
      for (let done = 0; done < bytes.byteLength; ) {
        done += (await promisify(write)(fd, bytes, done, bytes.byteLength - done, position + done))
          .bytesWritten;
      }
      await promisify(fsync)(fd);
    },
    close: () => promisify(close)(fd),
  };
}

function onDevice(device: LogDevice): ImageSource {
  const { logicalBlockBytes, sizeBytes } = device;
  return {
    sizeBytes,
    blockBytes: logicalBlockBytes,
    held: device.held === true,
    read: async (length, position = 0, into) => {
      const whole = Math.ceil(length / logicalBlockBytes) * logicalBlockBytes;
      if (position + whole > sizeBytes) throw tooShort(device.path, sizeBytes);
      const bytes = into ?? alignedBuffer(whole);
      await device.read(bytes, 0, whole, position);
      return bytes.subarray(0, length);
    },
    write: (bytes, position) => {
      const aligned = alignedBuffer(bytes.byteLength);
      aligned.set(bytes);
      return device.write(aligned, 0, bytes.byteLength, position);
    },
    close: () => device.close(),
  };
}

function tooShort(path: string, bytes: number): CommandFailure {
  return new CommandFailure(
    ExitCode.DATA,
    `${path} has ${bytes} bytes: too small for a log (header of ${HEADER_BYTES} bytes, bitmap from byte ${BITMAP_OFFSET})`,
  );
}
