import { withTimeout } from '@dmlog/base';
import type { ClusteredLog } from '@dmlog/cluster';
import type { LabelledLegs } from '../../devices/opened-store.js';

/** RESUME waits for a read, and the kernel repeats a request after 15 s. */
const READ_MS_MAX = 5000;

/** Reads `ReplicaControls.markable` for a labelled table, so that its other regions stay unwritten. */
export class MarkableReader {
  readonly #log: ClusteredLog;
  readonly #legs: Pick<LabelledLegs, 'findMarkable' | 'findWritten'>;
  readonly #wake: () => void;
  #reads = 0;
  #generation = 0;

  constructor(log: ClusteredLog, legs: Pick<LabelledLegs, 'findMarkable' | 'findWritten'>, wake: () => void) {
    this.#log = log;
    this.#legs = legs;
    this.#wake = wake;
  }

  /** Never rejects. */
  async read(): Promise<void> {
    const { replica, parameters, marksUnknown } = this.#log;
    const { regionCount } = parameters;
    const generation = this.#generation;
    this.#reads++;
    const found = await withTimeout(
      marksUnknown ? this.#legs.findMarkable(regionCount) : this.#legs.findWritten(regionCount),
      READ_MS_MAX,
    );
    this.#reads--;
    if (generation === this.#generation) replica.controls.markable = found ?? null;
  }

  /** Call it before the log sees a RESUME. */
  resumes(): void {
    const { replica, marksUnknown, state } = this.#log;
    replica.controls.rereadMarkable = () => this.#retry();
    if (marksUnknown || state === 'resuming') return;
    // The table may have written other regions since any earlier read began.
    this.#generation++;
    replica.controls.markable = null;
  }

  #retry(): void {
    if (this.#reads > 0) return;
    void this.read().then(() => this.#log.replica.controls.markable !== null && this.#wake());
  }
}
