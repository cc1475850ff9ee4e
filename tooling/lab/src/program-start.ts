/**
 * Starts the built app that this file is named after, with the compiled code that V8 has stored in
 * `<name>.cache`. Compiling costs a guest a second, as it pays for each page of memory that it touches first.
 * `DMLOG_LAB_COMPILE=1` writes that file at the end. Built as CommonJS (tsup.config.ts).
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { Script } from 'node:vm';

const base = __filename.replace(/\.cjs$/, '');
const main = join(__dirname, '../../../../apps', basename(base), 'dist/cli.cjs');
const cache = `${base}.cache`;
const compiles = process.env['DMLOG_LAB_COMPILE'] === '1';
// All of it is ASCII, which takes half the memory of other text.
const source = readFileSync(main, 'latin1').replace(/^#!/, '//');
const script = new Script(`(function (exports, require, module, __filename, __dirname) {${source}\n})`, {
  filename: main,
  // V8 takes the code of another source if that is as long.
  cachedData: !compiles && existsSync(cache) ? readFileSync(cache) : undefined,
});
if (compiles)
  process.once('exit', () => {
    // Others may read it, or write it too.
    const fresh = `${cache}.${process.pid}`;
    writeFileSync(fresh, script.createCachedData());
    renameSync(fresh, cache);
  });
script.runInThisContext()(exports, createRequire(main), module, main, dirname(main));
