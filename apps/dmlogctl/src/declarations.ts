import { mkdir, open, readdir, readFile, rename, rm } from 'node:fs/promises';
import { decodeText } from '@dmlog/daemon';
import { DECLARATION_SUFFIX, type Declaration, declaredName, parseDeclaration } from '@dmlog/mirrors';
import { CommandFailure, ExitCode } from './exit-codes.js';

/** Where mirrors are declared, one file each. */
export const MIRRORS_DIRECTORY = '/etc/dmlog/mirrors.d';

export const fileOf = (directory: string, name: string): string =>
  `${directory}/${name}${DECLARATION_SUFFIX}`;

/** @throws CommandFailure where there is none; DeclarationError where it cannot be used. */
export async function readDeclaration(directory: string, name: string): Promise<Declaration> {
  return parseDeclaration(await textOf(directory, name), fileOf(directory, name));
}

export async function textOf(directory: string, name: string): Promise<string> {
  const path = fileOf(directory, name);
  return readFile(path).then(decodeText, (cause: NodeJS.ErrnoException) => {
    if (cause.code !== 'ENOENT') throw cause;
    const message = `no mirror ${JSON.stringify(name)} is declared: there is no ${path}; dmlogctl mirror create … --save writes it`;
    throw new CommandFailure(ExitCode.NO_INPUT, message, { cause });
  });
}

/** Names of all mirrors that are declared. */
export async function declaredNames(directory: string): Promise<string[]> {
  const files = await readdir(directory).catch((cause: NodeJS.ErrnoException) => {
    if (cause.code === 'ENOENT') return [];
    throw cause;
  });
  const isDeclaration = (file: string): boolean => file.endsWith(DECLARATION_SUFFIX) && !file.startsWith('.');
  return files
    .filter(isDeclaration)
    .sort()
    .map((file) => file.slice(0, -DECLARATION_SUFFIX.length));
}

/** Writes the file whole, or leaves it as it was: also where the power is cut. */
export async function writeDeclaration(directory: string, name: string, text: string): Promise<void> {
  const path = fileOf(directory, name);
  parseDeclaration(text, path);
  await mkdir(directory, { recursive: true });
  const beside = `${directory}/.${declaredName(name)}.new`;
  try {
    const file = await open(beside, 'w', 0o644);
    await file.writeFile(text);
    await file.sync();
    await file.close();
    await rename(beside, path);
  } catch (error) {
    await rm(beside, { force: true });
    throw error;
  }
  const folder = await open(directory, 'r');
  await folder.sync();
  await folder.close();
}
