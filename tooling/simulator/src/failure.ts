/** A promise of the project was broken: an invariant failed, or an exception was not caught. */
export class SimulationFailure extends Error {
  override readonly name = 'SimulationFailure';
  /**
   * `I1` … `I7`, `I/O` for a read or write that ended with an error, `state` for a numbered invariant of a
   * state machine, `crash` for an exception.
   */
  readonly invariant: string;
  readonly node: number | null;
  readonly region: number | null;

  constructor(
    invariant: string,
    message: string,
    where: { node?: number; region?: number } = {},
    options?: ErrorOptions,
  ) {
    super(message, options);
    this.invariant = invariant;
    this.node = where.node ?? null;
    this.region = where.region ?? null;
  }
}

/** Any other exception is a `crash`. */
export function asFailure(error: unknown): SimulationFailure {
  if (error instanceof SimulationFailure) return error;
  const message = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return new SimulationFailure('crash', message, {}, { cause: error });
}
