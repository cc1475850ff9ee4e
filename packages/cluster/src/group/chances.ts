/** The probability, 0 to 1, of each fault at the moments when it is possible. */
export interface SimulationChances {
  /** A ring change is taken when it is drawn; else something else happens first. Small: faults last long. */
  readonly ringChange: number;
  /** A ring forms from some of the nodes that can reach each other, and from all of them only later. */
  readonly partialRing: number;
  /**
   * A ring loses its token and forms anew while only some of its nodes have announced it. Drawn whenever one
   * of its nodes acts.
   */
  readonly unstable: number;
  /**
   * Messages accepted before a ring change are ordered in the new ring before it is announced. Drawn for each
   * node that has any.
   */
  readonly early: number;
  /** The first message after a merge was cut by it, for each node that has any. */
  readonly straddle: number;
  /** A node that had not announced its ring when it broke never does, though others may have. */
  readonly abort: number;
  /**
   * Nodes part and meet again in rings that were never announced, and assume that they stayed together. The
   * cause: corosync compares the ring that it announced last with the nodes that came along from the ring
   * that it was in last.
   */
  readonly detour: number;
  /**
   * A node comes and goes within one synchronisation. Another node that learnt of its processes keeps listing
   * them until the first node returns, or for ever. Versions of corosync from before July 2026 do so. Not
   * part of {@link WILD_NETWORK}.
   */
  readonly ghost: number;
}

/** All behaviour that corosync's source or a measurement shows, except ghosts. */
export const WILD_NETWORK: SimulationChances = {
  ringChange: 0.25,
  partialRing: 0.1,
  unstable: 0.1,
  early: 0.25,
  straddle: 0.25,
  abort: 0.5,
  detour: 1,
  ghost: 0,
};

/**
 * Virtual synchrony without exceptions: members that go from one ring to the same next one have delivered the
 * same.
 */
export const TAME_NETWORK: SimulationChances = {
  ...WILD_NETWORK,
  partialRing: 0,
  early: 0,
  straddle: 0,
  abort: 0,
};
