import {
  closeDescriptor,
  O,
  openDescriptor,
  readDescriptor,
  statDescriptor,
  writeDescriptor,
} from './descriptor.js';
import { deviceNumberOf, nodePathsOf, SYSTEM_ROOTS, type SystemRoots } from './sysfs.js';

/** Opens the block device `major:minor`, and no other that has its name by now. Rejects with the last error. */
export async function openNumbered(
  deviceNumber: string,
  flags: number,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<{ readonly path: string; readonly fd: number }> {
  let failure: unknown = new Error('it has no device node');
  for (const path of await nodePathsOf(deviceNumber, roots)) {
    try {
      const fd = await openDescriptor(path, flags);
      const found = await statDescriptor(fd).catch(() => null);
      if (found?.isBlockDevice() && deviceNumberOf(found.rdev) === deviceNumber) return { path, fd };
      await closeDescriptor(fd);
    } catch (error) {
      failure = error;
    }
  }
  throw failure;
}

/** A whole disk, past the page cache. A transfer that is not whole rejects. */
export interface DirectDisk {
  /** Its path. */
  readonly name: string;
  read(target: Uint8Array, position: number): Promise<void>;
  /** On stable media when it resolves. */
  write(source: Uint8Array, position: number): Promise<void>;
  /** Call it when no I/O is under way. Never rejects. */
  close(): Promise<void>;
}

export async function openDirectDisk(deviceNumber: string, isWritable: boolean): Promise<DirectDisk> {
  const flags = O.O_DIRECT | O.O_NONBLOCK | (isWritable ? O.O_RDWR | O.O_DSYNC : O.O_RDONLY);
  const { path, fd } = await openNumbered(deviceNumber, flags);
  const transfer = async (move: typeof readDescriptor, data: Uint8Array, position: number): Promise<void> => {
    const count = await move(fd, data, 0, data.byteLength, position).catch((cause: NodeJS.ErrnoException) => {
      const message = `${path}, at byte ${position}: ${cause.message}`;
      throw Object.assign(new Error(message, { cause }), { code: cause.code });
    });
    if (count !== data.byteLength) throw new Error(`${path} took ${count} of ${data.byteLength} bytes`);
  };
  let closing: Promise<void> | null = null;
  return {
    name: path,
    read: (target, position) => transfer(readDescriptor, target, position),
    write: (source, position) => transfer(writeDescriptor, source, position),
    close: () => (closing ??= closeDescriptor(fd).catch(() => undefined)),
  };
}
