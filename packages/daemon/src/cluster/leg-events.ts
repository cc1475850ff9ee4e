import type { ClusteredLog } from '@dmlog/cluster';
import type { MapperDevice } from '../device/mapper-control.js';
import { judgeEvents, legFailure } from '../device/mirror-events.js';
import { EventPoll } from '../legs/event-poll.js';
import type { Legs } from '../logs/served.js';
import type { ReplicaHost } from './replica-host.js';

/**
 * Begins to count the mirror's events at the first RESUME of a table, before the group hears of it. `isOver`:
 * this process does not serve the log any more.
 */
export function beginEvents(log: ClusteredLog, legs: Legs, isOver: () => boolean): void {
  // If the mirror is in sync when the table is loaded, no event will say so later.
  const { toldAll } = log;
  if (isKnown(log)) return;
  legs.mirror?.((error, mirror) => {
    if (error !== null || mirror === null || isOver() || isKnown(log)) return;
    log.note(judgeEvents(log.notes, mirror, toldAll).words);
  });
}

/** An error if a leg has failed in the kernel's hands since the last look, or null. */
export function failureOf(log: ClusteredLog, mirror: MapperDevice): Error | null {
  const { replica, parameters } = log;
  // The log may have been in sync when the kernel was told, and not be so now: a node may have died
  // meanwhile. State of an older daemon says no more than the present count.
  const isInSync = log.toldAll || (!isKnown(log) && replica.inSyncCount === parameters.regionCount);
  const { words, hasFailed } = judgeEvents(log.notes, mirror, isInSync);
  log.note(words);
  // A log device that fails makes an event, too. What the kernel clears after that stays dirty anyway.
  if (!hasFailed || replica.hasFailedFlush) return null;
  log.noteOneLegSomewhere();
  return legFailure(mirror);
}

/** Finds a dead leg that only an fsync has met. Null: the legs are left to the operator. */
export function pollEvents(log: ClusteredLog, legs: Legs | null, host: ReplicaHost): EventPoll | null {
  const { care } = host;
  if (care === null || legs?.mirror === undefined) return null;
  const poll = new EventPoll({
    get isLive() {
      return log.state === 'live' && care.isOn;
    },
    get isInSync() {
      return log.toldAll;
    },
    failed: () => {
      care.suspect();
      host.wake();
    },
  });
  const read = (): Promise<MapperDevice> =>
    new Promise((resolve, reject) =>
      legs.mirror?.((error, found) => (found === null ? reject(error) : resolve(found))),
    );
  void poll.start(async () => read);
  return poll;
}

const isKnown = ({ notes }: ClusteredLog): boolean => notes[1] !== 0;
