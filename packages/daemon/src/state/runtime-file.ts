import { closeSync, fstatSync, ftruncateSync, openSync, statSync, unlinkSync } from 'node:fs';
import { errorText, readLimitedFile } from '@dmlog/base';
import type { LogMemory } from '@dmlog/log';
import type { Logger } from '../base/logging.js';
import type { MappingBinding } from './binding.js';
import { HEAD_BYTES, IDENTITY_AREA_BYTES, type LogIdentity } from './format.js';

/** A clustered log of 2^32 regions needs half of this. Mapping a file allocates all of it. */
export const STATE_BYTES_MAX = 16 * 2 ** 30;

/** The runtime state of one log: a file in the runtime directory whose bytes are the log's memory. */
export class RuntimeFile {
  readonly path: string;
  readonly identity: LogIdentity;
  readonly #binding: MappingBinding;
  readonly #logger: Logger;
  /** What is mapped now. */
  #memory: ArrayBuffer | null = null;

  constructor(path: string, identity: LogIdentity, binding: MappingBinding, logger: Logger) {
    this.path = path;
    this.identity = identity;
    this.#binding = binding;
    this.#logger = logger;
  }

  /**
   * Allocates the memory of a new log (a `MemoryHome`). On failure it returns null and removes the file: a
   * file that lags behind the answers to the kernel is worse than no file. An arrow function, because logs
   * get it as a callback.
   */
  readonly allocate = (bodyBytes: number): LogMemory | null => {
    try {
      // The file is truncated first, because the body must be all zero.
      return this.#map(HEAD_BYTES + bodyBytes, true);
    } catch (error) {
      this.#logger.error(
        { uuid: this.identity.uuid, path: this.path, bytes: HEAD_BYTES + bodyBytes, err: error },
        'the state of this log cannot be kept in the runtime directory: after a restart of the daemon none of its regions will be taken to be in sync; enlarge that file system, then reload the table',
      );
      this.discard();
      return null;
    }
  };

  /** Maps the state that the previous process left. Returns the reason if that fails. */
  load(): LogMemory | string {
    try {
      return this.#map(null, false);
    } catch (error) {
      return errorText(error);
    }
  }

  /**
   * A copy of the present state, for a warm-up. Another process may be changing the file. Null if the file
   * exceeds `bytesMax`, or has no body.
   */
  copy(bytesMax: number): LogMemory | null {
    if (statSync(this.path).size > bytesMax) return null;
    const bytes = new Uint8Array(readLimitedFile(this.path, { kind: 'the state for a warm-up', bytesMax }));
    if (bytes.byteLength <= HEAD_BYTES) return null;
    return { control: bytes.slice(IDENTITY_AREA_BYTES, HEAD_BYTES), body: bytes.slice(HEAD_BYTES) };
  }

  /**
   * Removes the state of a log that is gone, or whose state cannot be trusted. The log must get no further
   * request, because its memory is unmapped.
   */
  discard(): void {
    if (this.#memory !== null) this.#binding.unmap(this.#memory);
    this.#memory = null;
    try {
      unlinkSync(this.path);
    } catch (error) {
      this.#logger.debug({ path: this.path, err: error }, 'the state of a log was gone already');
    }
  }

  /** If `bytes` is null, the whole file is mapped. */
  #map(bytes: number | null, emptied: boolean): LogMemory {
    const fd = openSync(this.path, 'r+');
    try {
      if (emptied) ftruncateSync(fd, HEAD_BYTES);
      const size = bytes ?? fstatSync(fd).size;
      if (size < HEAD_BYTES) throw new Error(`it is cut: ${size} bytes`);
      if (size > STATE_BYTES_MAX)
        throw new Error(`it has ${size} bytes, and the limit is ${STATE_BYTES_MAX}`);
      const memory = this.#binding.map(fd, size);
      this.#memory = memory;
      return {
        control: new Uint8Array(memory, IDENTITY_AREA_BYTES, HEAD_BYTES - IDENTITY_AREA_BYTES),
        body: new Uint8Array(memory, HEAD_BYTES, size - HEAD_BYTES),
      };
    } finally {
      closeSync(fd);
    }
  }
}
