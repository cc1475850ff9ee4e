import type { Transport } from '@dmlog/connector';
import { RequestType } from '@dmlog/protocol';
import type { Served } from './served.js';

/** A write asks IN_SYNC twice. A longer run comes from reads. */
export const RUN_MIN = 8;

/** Lets the transport answer a run of reads of a mirror that is in sync. The kernel asks once for each. */
export class ReadRuns {
  readonly #transport: Pick<Transport, 'repeatReply'>;
  readonly #requests: Float64Array;
  #served: Served | null = null;
  #length = 0;

  /** `requests`: the counters by request type. */
  constructor(transport: Pick<Transport, 'repeatReply'>, requests: Float64Array) {
    this.#transport = transport;
    this.#requests = requests;
  }

  /** Call it when a log answers that a region is in sync. */
  add(served: Served): void {
    if (served !== this.#served) {
      this.#served = served;
      this.#length = 0;
    }
    if (++this.#length >= RUN_MIN && served.isAllInSync === true)
      this.#transport.repeatReply?.(served.parameters.regionCount, this.#count);
  }

  /** Call it when a log gives any other answer. */
  end(): void {
    this.#served = null;
  }

  readonly #count = (count: number): void => {
    this.#requests[RequestType.IN_SYNC] = (this.#requests[RequestType.IN_SYNC] as number) + count;
    if (this.#served !== null) this.#served.counters.requests += count;
  };
}
