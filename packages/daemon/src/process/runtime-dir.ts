import { lstat, mkdir, statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { errorText, systemCode } from '@dmlog/base';
import { LifecycleError } from '../base/errors.js';

/** TMPFS_MAGIC and RAMFS_MAGIC, include/uapi/linux/magic.h. */
const MEMORY_FILE_SYSTEMS: readonly number[] = [0x01021994, 0x858458f6];
const GROUP_OR_OTHERS_WRITE = 0o022;

export interface RuntimeDir {
  readonly path: string;
  /** False: a write of state could wait for a disk, which may be the very mirror. Worth a warning. */
  readonly inMemory: boolean;
}

/**
 * Creates the runtime directory with mode 0700. An existing one must be a real directory that this user owns
 * and no other user may write. Its mode is never changed: `--runtime-dir /tmp` must end in an error, not in a
 * locked /tmp.
 *
 * @throws LifecycleError `ERR_RUNTIME_DIR`.
 */
export async function ensureRuntimeDir(path: string): Promise<RuntimeDir> {
  try {
    await makeDirectory(path);
    const found = await lstat(path);
    if (!found.isDirectory()) throw new Error('it is no directory (a symbolic link is not followed)');
    if (found.uid !== process.getuid?.()) throw new Error(`it belongs to uid ${found.uid}`);
    if ((found.mode & GROUP_OR_OTHERS_WRITE) !== 0) {
      throw new Error(
        `others may write it (mode ${(found.mode & 0o7777).toString(8)}): chmod 700 it, or choose one of its own`,
      );
    }
    return { path, inMemory: MEMORY_FILE_SYSTEMS.includes((await statfs(path)).type) };
  } catch (cause) {
    throw new LifecycleError('ERR_RUNTIME_DIR', `cannot use runtime directory ${path}: ${errorText(cause)}`, {
      cause,
    });
  }
}

/**
 * Creates the parents, too. mkdir's `recursive` is not used: it loops for ever if the parent exists but takes
 * no directories, as in /proc.
 */
async function makeDirectory(path: string): Promise<void> {
  const make = () => mkdir(path, { mode: 0o700 });
  try {
    await make();
  } catch (error) {
    if (systemCode(error) === 'EEXIST') return;
    if (systemCode(error) !== 'ENOENT' || dirname(path) === path) throw error;
    await makeDirectory(dirname(path));
    await make().catch((cause: unknown) => {
      if (systemCode(cause) === 'EEXIST') return;
      throw systemCode(cause) === 'ENOENT'
        ? new Error(`no directory can be made in ${dirname(path)}`, { cause })
        : cause;
    });
  }
}
