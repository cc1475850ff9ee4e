/** What the daemon logs when the legs of a mirror change. */

import { errorText } from '@dmlog/base';
import { type Leg, type LegEffect, namesOf } from '@dmlog/legs/internal';
import type { Logger } from '../base/logging.js';

export interface LoggedMirror {
  readonly uuid: string;
  /** Absent for a clustered mirror, which each node may call differently. */
  readonly name?: string;
  readonly logger: Logger;
}

/** Without the field, the logger looks the name up. */
const nameField = (name: string | undefined) => (name === undefined ? {} : { mirror: name });

/** `afterMs`: since the failure was first suspected. */
export function logDropped(
  { uuid, name, logger }: LoggedMirror,
  gone: readonly Leg[],
  kept: readonly Leg[],
  afterMs?: number,
): void {
  const dead = namesOf(gone);
  const what = name === undefined ? ', or out of reach for a node: all nodes go on' : `: ${name} goes on`;
  const alone = kept.length === 1 ? ' alone, so what it holds exists once' : '';
  logger.error(
    { uuid, ...nameField(name), dead, afterMs },
    `LEG ${dead} IS DEAD${what} with ${namesOf(kept)}${alone}. If the leg works again, it is taken back and gets what it missed; if it is dead${name === undefined ? ', on one node' : ''}: dmlogctl leg replace ${name ?? '<mirror>'} <old> <new>`,
  );
}

export function logAdded({ uuid, name, logger }: LoggedMirror, added: readonly Leg[]): void {
  const legs = namesOf(added);
  logger.warn(
    { uuid, ...nameField(name), legs },
    `leg ${legs} ${name === undefined ? 'is used by all nodes' : `of ${name} is back`}: it gets what it lacks`,
  );
}

export function logFlapping(
  { uuid, logger }: LoggedMirror,
  { leg, failures, waitMs }: Extract<LegEffect, { kind: 'flapping' }>,
): void {
  const what = `leg ${namesOf([leg])} is there again, and has failed ${failures} times`;
  const command = 'dmlogctl leg add <mirror> <disk>';
  const about = { uuid, leg: leg.name };
  if (waitMs === null)
    logger.error(about, `${what}: it is not taken back. Replace it, or if the cause is repaired: ${command}`);
  else
    logger.warn(
      about,
      `${what}: it is taken back if it stays for ${waitMs / 1000} s. To rebuild it now: ${command}`,
    );
}

/** `isNew`: the last attempt did not fail for the same reason. */
export function logFailedChange({ uuid, logger }: LoggedMirror, error: unknown, isNew: boolean): void {
  logger[isNew ? 'error' : 'debug'](
    { uuid, err: error },
    `the legs of a mirror cannot be checked or changed: ${errorText(error)}; it is tried again`,
  );
}
