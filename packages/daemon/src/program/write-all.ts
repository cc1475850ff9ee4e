import { writeSync } from 'node:fs';

/** As a shell tells of a filter whose reader has gone: 128 + SIGPIPE. */
const READER_GONE = 141;

/**
 * Writes all of `text` to standard output (1) or error (2). The write is synchronous, so a slow reader cannot
 * fill memory, and nothing is lost at exit. If the reader has gone (`| head`), the process ends silently,
 * like any filter. For commands only, never for a serving daemon.
 */
export function writeAll(fd: 1 | 2, text: string | Uint8Array): void {
  const bytes = typeof text === 'string' ? Buffer.from(text) : text;
  for (let at = 0; at < bytes.byteLength; ) {
    try {
      at += writeSync(fd, bytes, at);
    } catch (error) {
      const { code } = error as { code?: string };
      // The pipe is non-blocking and full: wait for its reader.
      if (code === 'EAGAIN') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
      else if (code === 'EPIPE') process.exit(READER_GONE);
      else throw error;
    }
  }
}
