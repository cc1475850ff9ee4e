/** The log of one of the mirror's tables. */
export interface MirrorTable {
  /** Another table has the mirror from now on. */
  exchanged(): void;
}

/** How a table is resumed, see `Replica.resume`. */
export interface ResumedTable {
  readonly reconnected: boolean;
  readonly writesOneLeg: boolean;
}
