import type { DeviceKey, MapperControl } from './mapper-control.js';

/** Wakes the daemon at an event of a device, and costs nothing between events. */
export class MapperEvents {
  readonly #control: Pick<MapperControl, 'device' | 'armPoll'>;
  readonly #whenReadable: (fd: number, done: () => void) => void;
  readonly #checks = new Set<() => Promise<void>>();
  #isListening = false;

  /** One instance for each `control`, as its descriptor can be polled only once. */
  constructor(
    control: Pick<MapperControl, 'device' | 'armPoll'>,
    whenReadable: (fd: number, done: () => void) => void,
  ) {
    this.#control = control;
    this.#whenReadable = whenReadable;
  }

  /**
   * Calls `onEvent` once soon, and then after each event of the device, until the returned function is
   * called. Callers must poll slowly too: a kernel before Linux 4.13 announces no event.
   */
  watch(key: DeviceKey, onEvent: () => void): () => void {
    let seen: number | undefined;
    const check = async (): Promise<void> => {
      const events = (await this.#control.device(key).catch(() => null))?.events;
      if (events !== seen && this.#checks.has(check)) onEvent();
      seen = events;
    };
    this.#checks.add(check);
    if (this.#isListening) void check();
    else void this.#listen();
    return () => void this.#checks.delete(check);
  }

  /** The kernel does not name the device of an event. Counts are read after the arming, so none is missed. */
  async #listen(): Promise<void> {
    this.#isListening = this.#checks.size > 0;
    if (!this.#isListening) return;
    try {
      this.#whenReadable(await this.#control.armPoll(), () => void this.#listen());
    } catch {
      this.#isListening = false;
    }
    for (const check of this.#checks) void check();
  }
}
