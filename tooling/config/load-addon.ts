/** Bundled into each package that has an addon, so that none needs a dependency for it. */
import { createRequire } from 'node:module';
import { resolve } from 'node:path';

/**
 * Loads the shipped binary of this architecture, which serves glibc and musl, else a local build.
 *
 * @param roots directories that may hold `prebuilds` and `build`.
 * @param errorOf makes the error to throw, from a message that says what was tried and why it failed.
 */
export function loadAddon<Addon>(
  file: string,
  roots: readonly [string, ...string[]],
  errorOf: (message: string) => Error,
): Addon {
  if (process.platform !== 'linux') throw errorOf(`${file} is for Linux only, not for ${process.platform}`);
  const target = `linux-${process.arch}`;
  const failures: string[] = [];
  for (const root of roots)
    for (const path of [resolve(root, 'prebuilds', target, file), resolve(root, 'build', 'Release', file)]) {
      try {
        return createRequire(path)(path) as Addon;
      } catch (cause) {
        failures.push(String(cause instanceof Error ? cause.message : cause).split('\n')[0] as string);
      }
    }
  const script = resolve(roots[0], 'native', 'build.mjs');
  throw errorOf(`no addon for ${target}: ${failures.join('; ')}. Build it: node ${script}`);
}
