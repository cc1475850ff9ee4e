import { caller } from './system.js';

/** In the place of a map that a module of the daemon keeps: each process sees its own entries. */
export class ProcessMap<Key, Value> {
  readonly #maps = new WeakMap<object, Map<Key, Value>>();

  get #own(): Map<Key, Value> {
    const own = this.#maps.get(caller()) ?? new Map<Key, Value>();
    this.#maps.set(caller(), own);
    return own;
  }

  get(key: Key): Value | undefined {
    return this.#own.get(key);
  }

  set(key: Key, value: Value): void {
    this.#own.set(key, value);
  }

  delete(key: Key): void {
    this.#own.delete(key);
  }
}
