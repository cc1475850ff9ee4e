/**
 * The files in `<stateDir>/cluster` that say which images this node must not believe. Each is a `LegNote` whose
 * `failedLog.device` is the identity of the log device, or empty.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { findNote, type LegNote, type NotedMirror } from '@dmlog/log/internal';
import type { Logger } from '../../base/logging.js';
import { STATE_DIR } from '../../config/schema.js';
import { EARLY_STATE_DIR, noteNameOf, StateDirFiles } from '../../failover/state-dir.js';

const LEFT = 'left-';

const leftName = (device: string): string => `${LEFT}${device}.json`;

export class OutdatedLogs {
  readonly #directories: readonly [string, string];
  readonly #files: StateDirFiles;
  #read: Map<string, LegNote> | null = null;
  #last: Promise<unknown> = Promise.resolve();

  constructor(stateDir: string, logger: Logger) {
    const path = join(stateDir, 'cluster');
    this.#directories = [path, stateDir === STATE_DIR ? join(EARLY_STATE_DIR, 'cluster') : path];
    this.#files = new StateDirFiles(path, logger, this.#directories[1]);
  }

  /** Read with the first log: until a hand-over has ended, the previous daemon may change them. */
  get #notes(): Map<string, LegNote> {
    this.#read ??= this.#files.read();
    return this.#read;
  }

  /** Call it when a log is made. A damaged file counts, too, and knows no legs. */
  open(uuid: string): void {
    const name = noteNameOf(uuid);
    if (!this.#notes.has(name) && this.#directories.some((path) => existsSync(join(path, name))))
      this.#notes.set(name, { uuid, devices: [], inTable: 0, boot: null });
  }

  /** Null: the mirror's image may be believed. */
  find(mirror: NotedMirror): LegNote | null {
    return findNote(
      [...this.#notes].flatMap(([name, note]) => (name.startsWith(LEFT) ? [] : note)),
      mirror,
    );
  }

  /** Whether a mirror has moved from the log device of this identity to another one. */
  isLeft(device: string): boolean {
    return this.#notes.has(leftName(device));
  }

  /** A mirror uses this log device again. */
  reuse(device: string): Promise<void> {
    return this.#inTurn(() => this.#remove(leftName(device)));
  }

  /** Puts `next` in the place of `before`, for a mirror whose log is on `device`. Durable when it resolves. */
  replace(before: LegNote | null, next: LegNote | null, device: string): Promise<void> {
    return this.#inTurn(async () => {
      const old = before?.failedLog?.device ?? '';
      if (before !== null && old !== '' && device !== '' && old !== device)
        await this.#write(leftName(old), before);
      if (next !== null) await this.#write(noteNameOf(next.uuid), next);
      if (before !== null && before.uuid !== next?.uuid) await this.#remove(noteNameOf(before.uuid));
    });
  }

  #inTurn(change: () => Promise<void>): Promise<void> {
    const done = this.#last.then(change);
    this.#last = done.catch(() => {});
    return done;
  }

  async #write(name: string, note: LegNote): Promise<void> {
    await this.#files.write(name, note);
    this.#notes.set(name, note);
  }

  async #remove(name: string): Promise<void> {
    await this.#files.remove(name);
    this.#notes.delete(name);
  }
}
