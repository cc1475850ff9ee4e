import { readFileSync } from 'node:fs';
import { LabError } from './errors.js';

/** Loaded in every machine, after what they depend on. */
export const MIRROR_MODULES = [
  'cn',
  'dm-mod',
  'dm-log',
  'dm-region-hash',
  'dm-mirror',
  'dm-log-userspace',
] as const;

export interface GuestKernel {
  /** `linux.uml`, an ordinary program, or an image for QEMU. */
  readonly binary: string;
  /** The directory that holds `modules.dep` and `kernel/`. */
  readonly moduleTree: string;
  /** Where the guest finds that directory. */
  readonly guestTree: string;
  readonly version: string;
}

/** A file of a module, and its parameters. */
export interface ModuleLoad {
  readonly path: string;
  readonly parameters: string;
}

/**
 * Which files to insert, in which order, for modules written `name [parameter=value …]`. Order comes from
 * `modules.dep` (one line per module: `path: dependencies`, the nearest dependency first); a module is listed
 * once.
 * @throws LabError ERR_LAB_USAGE for a module that this kernel does not have.
 */
export function moduleLoadOrder(modulesDep: string, tree: string, wanted: readonly string[]): ModuleLoad[] {
  const byName = new Map<string, { path: string; dependencies: string[] }>();
  for (const line of modulesDep.split('\n')) {
    const [path, rest] = line.split(':', 2);
    if (path === undefined || rest === undefined) continue;
    byName.set(moduleName(path), {
      path,
      dependencies: rest
        .trim()
        .split(' ')
        .filter((word) => word !== '')
        .reverse(),
    });
  }
  const loads = new Map<string, string>();
  const requested = wanted.map((text) => text.trim().split(/\s+/));
  const parameters = new Map(requested.map(([name, ...words]) => [moduleName(name!), words.join(' ')]));
  for (const [name] of requested) {
    const entry = byName.get(moduleName(name!));
    if (entry === undefined)
      throw new LabError('ERR_LAB_USAGE', `this kernel has no module ${name}: see ${tree}/modules.dep`);
    for (const path of [...entry.dependencies, entry.path]) {
      if (!loads.has(path)) loads.set(path, parameters.get(moduleName(path)) ?? '');
    }
  }
  return [...loads].map(([path, words]) => ({ path: `${tree}/${path}`, parameters: words }));
}

/** {@link moduleLoadOrder} for a kernel, without what is built into it. */
export function moduleLoads({ moduleTree, guestTree }: GuestKernel, wanted: readonly string[]): ModuleLoad[] {
  const read = (file: string): string => readFileSync(`${moduleTree}/${file}`, 'utf8');
  const builtIn = new Set(read('modules.builtin').split('\n').map(moduleName));
  const loadable = wanted.filter((text) => !builtIn.has(moduleName(text)));
  return moduleLoadOrder(read('modules.dep'), guestTree, loadable);
}

/** `kernel/drivers/md/dm-mod.ko` and `dm-mod` and `dm_mod` are one module. */
function moduleName(text: string): string {
  return text
    .slice(text.lastIndexOf('/') + 1)
    .replace(/\.ko$/, '')
    .replaceAll('_', '-');
}
