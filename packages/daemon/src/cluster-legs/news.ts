import type { Logger } from '../base/logging.js';
import { namesOf, type Order, type SharedLeg } from './notes.js';

const without = (legs: readonly SharedLeg[], others: readonly SharedLeg[] = []): SharedLeg[] =>
  legs.filter(({ identity }) => !others.some((leg) => leg.identity === identity));

/** Logs what an order changes, on every node. */
export function sayNews(before: Order | null, { legs, obstacle }: Order, uuid: string, logger: Logger): void {
  if (legs === null) return;
  const dead = namesOf(without(legs.missing, before?.legs?.missing));
  if (dead !== '')
    logger.error(
      { uuid, dead },
      `LEG ${dead} IS DEAD, or out of reach for a node: all nodes go on with ${namesOf(legs.used)}. If the leg works again, it is taken back and gets what it missed; if it is dead, on one node: dmlogctl leg replace <mirror> <old> <new>`,
    );
  const added = namesOf(without(legs.used, before?.legs?.used ?? legs.used));
  if (added !== '') logger.warn({ uuid, legs: added }, `all nodes use leg ${added}: it gets what it lacks`);
  if (obstacle !== null && obstacle.why !== before?.obstacle?.why)
    logger.error(
      { uuid },
      `the legs of the mirror cannot change: ${obstacle.why}. Writes that a leg fails wait`,
    );
}
