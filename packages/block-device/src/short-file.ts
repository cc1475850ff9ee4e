import { close, open, read } from 'node:fs';
import { readFile } from 'node:fs/promises';

/** sysfs hands out an attribute in one read. */
const SHORT_BYTES = 1024;

/**
 * Reads a text file that is most likely short, in three calls. The daemon reads dozens of attributes a second,
 * and `readFile` would cost it five calls and a handle for each.
 */
export function readShortFile(path: string): Promise<string> {
  const buffer = Buffer.allocUnsafe(SHORT_BYTES);
  return new Promise((resolve, reject) =>
    open(path, 'r', (notOpen, fd) => {
      if (notOpen !== null) return reject(notOpen);
      read(fd, buffer, 0, buffer.length, null, (notRead, bytes) =>
        close(fd, () => {
          if (notRead !== null) reject(notRead);
          else resolve(bytes < buffer.length ? buffer.toString('utf8', 0, bytes) : readFile(path, 'utf8'));
        }),
      );
    }),
  );
}
