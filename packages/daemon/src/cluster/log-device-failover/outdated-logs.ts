/**
 * The files in `<stateDir>/cluster` that say which images this node must not trust. Each is a `SavedLegs`
 * whose `failedLog.device` is the identity of the log device, or empty.
 */

import { findSavedLegs, type MirrorKey, type SavedLegs } from '@dmlog/log/internal';
import type { Logger } from '../../base/logging.js';
import { SAVED_LEGS, type StateFiles, stateFileNameOf, stateSubdirectory } from '../../failover/state-dir.js';

const LEFT = 'left-';

const leftName = (device: string): string => `${LEFT}${device}.json`;

export class OutdatedLogs {
  readonly #files: StateFiles<SavedLegs>;

  constructor(stateDir: string, logger: Logger) {
    this.#files = stateSubdirectory(stateDir, 'cluster', SAVED_LEGS, logger);
  }

  /** Call it when a log is made. A damaged file counts, too, and knows no legs. */
  open(uuid: string): void {
    const name = stateFileNameOf(uuid);
    if (!this.#files.all.has(name) && this.#files.has(name))
      this.#files.all.set(name, { uuid, devices: [], inTable: 0, boot: null });
  }

  /** Null: the mirror's image may be trusted. */
  find(mirror: MirrorKey): SavedLegs | null {
    return findSavedLegs(
      [...this.#files.all].flatMap(([name, saved]) => (name.startsWith(LEFT) ? [] : saved)),
      mirror,
    );
  }

  /** Whether a mirror has moved from the log device of this identity to another one. */
  isLeft(device: string): boolean {
    return this.#files.all.has(leftName(device));
  }

  /** A mirror uses this log device again. */
  reuse(device: string): Promise<void> {
    return this.#files.enqueue(() => this.#files.remove(leftName(device)));
  }

  /** Puts `next` in the place of `before`, for a mirror whose log is on `device`. Durable when it resolves. */
  replace(before: SavedLegs | null, next: SavedLegs | null, device: string): Promise<void> {
    return this.#files.enqueue(async () => {
      const old = before?.failedLog?.device ?? '';
      if (before !== null && old !== '' && device !== '' && old !== device)
        await this.#files.write(leftName(old), before);
      if (next !== null) await this.#files.write(stateFileNameOf(next.uuid), next);
      if (before !== null && before.uuid !== next?.uuid)
        await this.#files.remove(stateFileNameOf(before.uuid));
    });
  }
}
