import { declaredNames, readDeclaration, textOf } from '../declarations/files.js';
import type { Declaration } from '../declarations/schema.js';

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
