import { readdir } from 'node:fs/promises';
import { readTextFile, writeWhole } from '@dmlog/base';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { DECLARATION_SUFFIX, type Declaration, parseDeclaration, withDeclared } from './schema.js';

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
  try {
    return readTextFile(path, { kind: 'a declaration' });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ENOENT') throw cause;
    const message = `no mirror ${JSON.stringify(name)} is declared: there is no ${path}; dmlogctl mirror create … --save writes it`;
    throw new CommandFailure(ExitCode.NO_INPUT, message, { cause });
  }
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

/** Gives a declared mirror other legs or other log devices. `taken` is removed from the spares. */
export async function redeclare(
  directory: string,
  name: string,
  change:
    | { readonly legs: readonly string[] }
    | { readonly log: string }
    | { readonly logs: readonly string[] },
  taken?: string,
): Promise<void> {
  const path = fileOf(directory, name);
  const before = await textOf(directory, name);
  const declaration = parseDeclaration(before, path);
  const [key, value] = Object.entries(change)[0] as ['legs' | 'log' | 'logs', string | readonly string[]];
  if (String(declaration[key]) === String(value)) return;
  const renamed = key === 'logs' ? before.replace(/^([ \t]*["']?log)(["']?[ \t]*=)/m, '$1s$2') : before;
  let text = withDeclared(renamed, path, key, value);
  for (const list of ['spares', 'spareLogs'] as const) {
    const spares = declaration[list] ?? [];
    const left = spares.filter((path) => path !== taken);
    if (left.length < spares.length) text = withDeclared(text, path, list, left);
  }
  await writeDeclaration(directory, name, text);
}

/** @throws DeclarationError if the text is not a declaration. */
export async function writeDeclaration(directory: string, name: string, text: string): Promise<void> {
  const path = fileOf(directory, name);
  parseDeclaration(text, path);
  await writeWhole(path, text);
}

/** Removes `taken` from the spares: it has become a leg of a labelled mirror. */
export async function dropSpare(directory: string, name: string, taken: string): Promise<void> {
  const [path, text] = [fileOf(directory, name), await textOf(directory, name)];
  const { spares = [] } = parseDeclaration(text, path);
  const left = spares.filter((path) => path !== taken);
  if (left.length < spares.length)
    await writeDeclaration(directory, name, withDeclared(text, path, 'spares', left));
}

/** A file of the mirrors' directory. A boot has to deal with broken files too. */
export interface DeclaredMirror {
  readonly name: string;
  /** Null: the file is broken, and `up` says why. */
  readonly declaration: Declaration | null;
  /**
   * Legs, log devices and spares: a power cut may come between the copy to a spare and its declaration as a
   * leg. Of a broken file: each device outside of comments.
   */
  readonly devices: readonly string[];
}

/** A broken file counts too: its unit fails with the reason. */
export const startsAtBoot = ({ declaration }: DeclaredMirror): boolean => declaration?.atBoot !== false;

export async function declaredMirrors(directory: string): Promise<DeclaredMirror[]> {
  const mirrors: DeclaredMirror[] = [];
  for (const name of await declaredNames(directory)) {
    const declaration = await readDeclaration(directory, name).catch(() => null);
    const devices =
      declaration === null
        ? devicesIn(await textOf(directory, name).catch(() => ''))
        : [declaration.legs, declaration.log, declaration.logs, declaration.spares].flatMap(
            (paths) => paths ?? [],
          );
    mirrors.push({ name, declaration, devices });
  }
  return mirrors;
}

const devicesIn = (text: string): string[] =>
  text.replace(/(^|\s)#.*/g, '').match(/\/dev\/[\w#+\-.:=@/]+/g) ?? [];
