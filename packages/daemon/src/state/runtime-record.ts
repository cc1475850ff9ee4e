import { renameSync, unlinkSync, writeFileSync } from 'node:fs';
import { errorText, readLimitedFile, systemCode } from '@dmlog/base';
import type { Logger } from '../base/logging.js';

/** A small text that outlives the daemon, and not the boot. The file has the boot id, a newline, the text. */
export class RuntimeRecord {
  readonly #path: string;
  readonly #head: string;
  readonly #logger: Logger;

  constructor(path: string, bootId: string, logger: Logger) {
    this.#path = path;
    this.#head = `${bootId}\n`;
    this.#logger = logger;
  }

  /** Null if there is no record from this boot. */
  read(): string | null {
    try {
      const text = readLimitedFile(this.#path, { kind: 'a record of the runtime state' }).toString();
      return text.startsWith(this.#head) ? text.slice(this.#head.length) : null;
    } catch (error) {
      this.#logFailure(error);
      return null;
    }
  }

  /** Replaces the record with `value` as JSON, in one step. Null removes it. A failure is logged. */
  write(value: object | null): void {
    const path = this.#path;
    try {
      if (value === null) return unlinkSync(path);
      replaceRuntimeFile(path, new TextEncoder().encode(this.#head + JSON.stringify(value)));
    } catch (error) {
      this.#logFailure(error);
    }
  }

  #logFailure(error: unknown): void {
    if (systemCode(error) === 'ENOENT') return;
    this.#logger.error(
      { path: this.#path, err: error },
      `a file of the runtime state cannot be used: ${errorText(error)}; a restarted daemon knows only what other nodes tell it`,
    );
  }
}

/** Replaces a file atomically. It is not synced, as it need not survive a reboot. */
export function replaceRuntimeFile(path: string, bytes: Uint8Array): void {
  writeFileSync(`${path}.new`, bytes, { mode: 0o600 });
  renameSync(`${path}.new`, path);
}
