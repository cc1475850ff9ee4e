import { existsSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { unpackFrom } from './debian.js';
import { LabError } from './errors.js';
import type { GuestKernel } from './kernel.js';
import { cached, unpackPackages } from './packages.js';

const UML_PACKAGE = 'user-mode-linux';
const BINARY = 'usr/bin/linux.uml';
const HOST_LOADER = '/lib64/ld-linux-x86-64.so.2';

/** A link to {@link UmlKernel.libraries} in the directory that the kernel starts in. */
export const LIBRARIES_LINK = 'lib';

export interface UmlKernel extends GuestKernel {
  /** The C library of another Debian's kernel. Null for the kernel of the host's Debian. */
  readonly libraries: string | null;
}

/** The cached kernel of the Debian that `DMLOG_LAB_SUITE` names, or of the host's. Downloaded on first use. */
export async function ensureKernel(): Promise<UmlKernel> {
  if (process.platform !== 'linux' || process.arch !== 'x64') {
    throw new LabError(
      'ERR_LAB_HOST',
      `User-Mode Linux exists for Linux on x86-64 only; this is ${process.platform} on ${process.arch}`,
    );
  }
  const suite = process.env['DMLOG_LAB_SUITE'] ?? '';
  if (!/^[a-z-]*$/.test(suite))
    throw new LabError('ERR_LAB_USAGE', `DMLOG_LAB_SUITE is "${suite}": name a Debian, such as bookworm`);
  if (suite === '') return { ...kernelIn(await cached(UML_PACKAGE, unpackOfHost)), libraries: null };
  const root = await cached(`${suite}-${UML_PACKAGE}`, (directory) => unpackOfSuite(suite, directory));
  const libraries = ['usr/lib', 'lib']
    .map((folder) => `${root}/${folder}/x86_64-linux-gnu`)
    .find((folder) => existsSync(`${folder}/libc.so.6`));
  if (libraries === undefined) throw damaged(root);
  return { ...kernelIn(root), libraries };
}

async function unpackOfHost(directory: string): Promise<void> {
  await unpackPackages([UML_PACKAGE], `${directory}/root`);
  renameSync(`${directory}/root/usr`, `${directory}/usr`);
}

/**
 * The kernel needs the C library and the loader of its Debian. The loader's path is changed in the file: as an
 * argument of the loader the kernel would get a heap far from its code, and take the gap for its memory.
 */
async function unpackOfSuite(suite: string, directory: string): Promise<void> {
  await unpackFrom({ suite, architecture: 'amd64' }, [UML_PACKAGE, 'libc6'], directory);
  const program = readFileSync(`${directory}/${BINARY}`);
  const offset = program.indexOf(`${HOST_LOADER}\0`);
  if (offset < 0) throw new LabError('ERR_LAB_HOST', `${suite}'s ${BINARY} does not name ${HOST_LOADER}`);
  const loader = HOST_LOADER.replace('/lib64', LIBRARIES_LINK);
  program.write(loader.padEnd(HOST_LOADER.length, '\0'), offset);
  writeFileSync(`${directory}/${BINARY}`, program);
}

function kernelIn(root: string): GuestKernel {
  const binary = `${root}/${BINARY}`;
  const modules = `${root}/usr/lib/uml/modules`;
  const version = existsSync(modules) ? readdirSync(modules).sort().at(-1) : undefined;
  if (version === undefined || !existsSync(binary)) throw damaged(root);
  const moduleTree = `${modules}/${version}`;
  return { binary, moduleTree, guestTree: moduleTree, version };
}

const damaged = (root: string): LabError =>
  new LabError('ERR_LAB_HOST', `${root} is not an unpacked ${UML_PACKAGE}; remove it and run again`);
