import type { Leg } from '@dmlog/legs/internal';

/** A complete leg of a cluster, whose identity is its name. */
export const sharedLeg = (name: string): Leg => ({
  id: name,
  identity: name,
  deviceNumber: null,
  sequence: null,
  name,
  offsetSectors: 0,
  staleSince: null,
  isNew: false,
});
