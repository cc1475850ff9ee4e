import { caller } from './system.js';

/** In the place of a collection that a module of the daemon keeps: each process has its own. */
export function perProcess<Value extends object>(make: () => Value): Value {
  const values = new WeakMap<object, Value>();
  return new Proxy(make(), {
    get(_, key) {
      const own = values.get(caller()) ?? make();
      values.set(caller(), own);
      const member: unknown = Reflect.get(own, key);
      return typeof member === 'function' ? member.bind(own) : member;
    },
  });
}
