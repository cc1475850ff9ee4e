/** Reads files with a limit of size. Every whole file that is not the kernel's is read through here. */
import { closeSync, constants, fstatSync, openSync, readSync } from 'node:fs';

/** Configurations, declarations and state files are a page long. A file of this size is the wrong file. */
export const BYTES_MAX_DEFAULT = 4 << 20;
const CHUNK_BYTES = 64 << 10;

/** Which files a reader accepts. */
export interface FileLimit {
  /** What the file should be, for messages: `a configuration file`. */
  readonly kind: string;
  /** Default: 4 MiB. */
  readonly bytesMax?: number;
  /**
   * Pipes and devices are read, too, up to the limit. Set it only for a path that the operator typed: a pipe
   * that is found in a directory would block the program for ever.
   */
  readonly allowStream?: boolean;
}

/** A file is too large for its kind, or is a pipe or device where a regular file is needed. */
export class FileLimitError extends Error {
  override readonly name = 'FileLimitError';
  readonly code = 'ERR_FILE_LIMIT';
}

/**
 * The bytes of a file. A regular file is judged by its size before anything is read. A stream has no size,
 * and is read no further than the limit.
 *
 * @throws FileLimitError; errors of the file system.
 */
export function readLimitedFile(path: string, limit: FileLimit): Buffer {
  const { kind, bytesMax = BYTES_MAX_DEFAULT, allowStream = false } = limit;
  const tooLarge = (size: string): FileLimitError =>
    new FileLimitError(
      `${path} has ${size} bytes, and the limit for ${kind} is ${bytesMax / 2 ** 20} MiB: check that it is the right file`,
    );
  const fd = openSync(path, constants.O_RDONLY | (allowStream ? 0 : constants.O_NONBLOCK));
  try {
    const found = fstatSync(fd);
    if (found.isFile() && found.size > bytesMax) throw tooLarge(String(found.size));
    // A directory fails below, with the system's own error.
    if (!allowStream && !found.isFile() && !found.isDirectory())
      throw new FileLimitError(
        `${path} is a pipe or a device, and ${kind} must be a regular file: replace it`,
      );
    const bytes = readUpTo(fd, bytesMax + 1);
    if (bytes.byteLength > bytesMax) throw tooLarge(`more than ${bytesMax}`);
    return bytes;
  } catch (error) {
    // Errors of read() do not name the file.
    throw Object.assign(error as Error, { path });
  } finally {
    closeSync(fd);
  }
}

function readUpTo(fd: number, bytesMax: number): Buffer {
  const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
  const parts: Buffer[] = [];
  for (let total = 0; total < bytesMax; ) {
    const count = readSync(fd, chunk, 0, Math.min(CHUNK_BYTES, bytesMax - total), null);
    if (count === 0) break;
    parts.push(Buffer.from(chunk.subarray(0, count)));
    total += count;
  }
  return Buffer.concat(parts);
}
