import { createReadStream } from 'node:fs';
import { type FileLimit, FileLimitError, readLimitedFile } from './limited-file.js';

/** A string cannot hold a longer text. */
const ANY_TEXT: FileLimit = { kind: 'a text file', bytesMax: 512 << 20, allowStream: true };
/** This many bytes determine the encoding. */
const HEAD_BYTES = 4;

/**
 * Reads a text file in UTF-8, UTF-16 or a Windows code page. A byte-order mark is optional, and is removed.
 *
 * @throws FileLimitError beyond `limit`, by default 512 MiB; errors of the file system.
 */
export function readTextFile(path: string, limit: FileLimit = ANY_TEXT): string {
  return decodeText(readLimitedFile(path, limit));
}

/**
 * The lines of a file or a pipe of any length, in the encodings of {@link readTextFile}.
 *
 * @throws FileLimitError at a line of more than `lengthMax` characters; errors of the file system.
 */
export async function* readTextLines(path: string, lengthMax: number): AsyncGenerator<string> {
  let number = 0;
  let rest = '';
  const check = (line: string): void => {
    if (line.length > lengthMax)
      throw new FileLimitError(`line ${number + 1} is longer than the limit of ${lengthMax} characters`);
  };
  for await (const text of textPieces(path)) {
    const lines = (rest + text).split('\n');
    rest = lines.pop() as string;
    for (const line of lines) {
      check(line);
      number++;
      yield line;
    }
    check(rest);
  }
  if (rest !== '') yield rest;
}

/** Bytes that are no UTF-8 become replacement characters: a stream cannot be decoded a second time. */
async function* textPieces(path: string): AsyncGenerator<string> {
  let head: Buffer = Buffer.alloc(0);
  let decoder: InstanceType<typeof TextDecoder> | null = null;
  try {
    for await (const chunk of createReadStream(path) as AsyncIterable<Buffer>) {
      head = Buffer.concat([head, chunk]);
      if (decoder === null && head.byteLength < HEAD_BYTES) continue;
      decoder ??= new TextDecoder(wideEncodingOf(head) ?? 'utf-8');
      yield decoder.decode(head, { stream: true });
      head = Buffer.alloc(0);
    }
  } catch (error) {
    // Errors of read() do not name the file.
    throw Object.assign(error as Error, { path });
  }
  yield decoder?.decode() ?? decodeText(head);
}

/** The text of a file, whose encoding is detected. */
export function decodeText(bytes: Uint8Array): string {
  const wide = wideEncodingOf(bytes);
  if (wide !== null) return new TextDecoder(wide).decode(bytes);
  try {
    return new TextDecoder('utf-8', { fatal: true }).decode(bytes);
  } catch {
    return new TextDecoder('windows-1252').decode(bytes);
  }
}

/** Detects UTF-16 by its byte-order mark, or by the zero byte of a first character in ASCII. */
function wideEncodingOf([first, second, third, fourth]: Uint8Array): 'utf-16le' | 'utf-16be' | null {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0 && fourth === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0 && third === 0)) return 'utf-16be';
  return null;
}
