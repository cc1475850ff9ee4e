import { readdir, readFile, stat } from 'node:fs/promises';
import { BYTES_MAX_DEFAULT, decodeText, systemCode } from '@dmlog/base';
import { mapperDirectories, readAttribute } from '@dmlog/block-device/internal';
import type { DeclaredMirror } from '@dmlog/control';
import { DECLARATION_SUFFIX, parseDeclaration } from './schema.js';

/** Finds out which declared mirrors are up. Reads files and sysfs only, and parses a file once per change. */
export class DeclaredMirrors {
  readonly #directory: string;
  readonly #sysfsRoot: string;
  #parsed = new Map<string, { readonly version: string; readonly atBoot: boolean }>();
  /** The sysfs directory in which each device was last found. */
  #devices = new Map<string, string>();

  constructor(directory: string, sysfsRoot: string) {
    this.#directory = directory;
    this.#sysfsRoot = sysfsRoot;
  }

  /** Sorted by name. Rejects if the directory or sysfs cannot be read. */
  async look(): Promise<DeclaredMirror[]> {
    const files = await readdir(this.#directory).catch((error: unknown) => {
      if (systemCode(error) === 'ENOENT') return [];
      throw error;
    });
    const names = files
      .filter((file) => file.endsWith(DECLARATION_SUFFIX) && !file.startsWith('.'))
      .map((file) => file.slice(0, -DECLARATION_SUFFIX.length))
      .sort();
    this.#parsed = new Map([...this.#parsed].filter(([name]) => names.includes(name)));
    const found: DeclaredMirror[] = [];
    let hasSearched = false;
    for (const name of names) {
      let isUp = await this.#isUp(name);
      if (!isUp && !hasSearched) {
        hasSearched = true;
        await this.#search();
        isUp = await this.#isUp(name);
      }
      // A mirror whose file cannot be read is expected to be up.
      found.push({ name, isUp, atBoot: await this.#startsAtBoot(name).catch(() => true) });
    }
    return found;
  }

  /** A device without a live table has no size. */
  async #isUp(name: string): Promise<boolean> {
    const directory = this.#devices.get(name);
    if (directory === undefined || (await readAttribute(`${directory}/dm/name`)) !== name) return false;
    return Number(await readAttribute(`${directory}/size`)) > 0;
  }

  async #search(): Promise<void> {
    const devices = new Map<string, string>();
    for (const directory of await mapperDirectories(this.#sysfsRoot))
      devices.set((await readAttribute(`${directory}/dm/name`)) ?? '', directory);
    this.#devices = devices;
  }

  async #startsAtBoot(name: string): Promise<boolean> {
    const path = `${this.#directory}/${name}${DECLARATION_SUFFIX}`;
    // The daemon must not block, so it cannot use readLimitedFile.
    const file = await stat(path);
    if (!file.isFile() || file.size > BYTES_MAX_DEFAULT) return true;
    const version = `${file.ino} ${file.size} ${file.ctimeMs}`;
    const known = this.#parsed.get(name);
    if (known?.version === version) return known.atBoot;
    const atBoot = startsAtBoot(decodeText(await readFile(path)), path);
    this.#parsed.set(name, { version, atBoot });
    return atBoot;
  }
}

function startsAtBoot(text: string, path: string): boolean {
  try {
    return parseDeclaration(text, path).atBoot !== false;
  } catch {
    return true;
  }
}
