import { closeDescriptor, openDescriptor, statDescriptor } from './descriptor.js';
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
