import { execFileSync, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { publicView } from './public-view.js';
import {
  COMPILER,
  type Published,
  publishedIn,
  REPOSITORY,
  recordedName,
  recordOf,
  SCRATCH,
} from './released.js';

/**
 * What keeps a program from compiling that was written for this release: the exports of the packages with what the compiler has against them. Each value that was exported has to be one
 * that can still be used as it could then, and each type has to be there.
 */
export function brokenTypes(release: string, repository = REPOSITORY): string[] {
  mkdirSync(SCRATCH, { recursive: true });
  const work = mkdtempSync(join(SCRATCH, 'types-'));
  try {
    const packages = publishedIn(repository);
    declareSources(repository, packages, join(work, 'now'));
    const there = new Map(packages.map((one) => [recordedName(one), one]));
    const recorded = declarationsIn(recordOf(release).types).map((file) => file.replace('.d.ts', ''));
    const gone = recorded.filter((name) => !there.has(name)).map((name) => `${name}: the package is gone`);
    const check = [
      GONE,
      ...recorded.flatMap((name) => there.get(name) ?? []).flatMap((one) => comparison(release, one)),
    ];
    writeFileSync(join(work, 'check.ts'), check.join('\n'));
    const paths = packages.flatMap(({ name, folder }) => [
      [name, [`./now/${folder}/src/index.d.ts`]],
      [`${name}/internal`, [`./now/${folder}/src/internal.d.ts`]],
    ]);
    const options = { customConditions: [], types: ['node'], paths: Object.fromEntries(paths) };
    return [...gone, ...complaints(compile(work, options, ['check.ts']), check)];
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

const declarationsIn = (folder: string): string[] =>
  existsSync(folder) ? readdirSync(folder).filter((file) => file.endsWith('.d.ts')) : [];

/** What a list had and has no more, as a type. */
const GONE =
  "type Gone<Then extends readonly string[], Now extends readonly string[]> = [Exclude<Then[number], Now[number]>] extends [never] ? 'nothing' : Exclude<Then[number], Now[number]>;";

/** Writes the declarations of today's sources, as programs see them. */
function declareSources(repository: string, packages: readonly Published[], target: string): void {
  mkdirSync(target);
  const options = {
    noEmit: false,
    declaration: true,
    emitDeclarationOnly: true,
    // Whether they are right is checked with all others.
    noCheck: true,
    types: ['node'],
    rootDir: repository,
    outDir: target,
  };
  const failed = compile(
    target,
    options,
    packages.map(({ folder }) => join(repository, folder, 'src/index.ts')),
  );
  if (failed !== '') throw new Error(`no declarations of the sources: ${failed}`);
  for (const file of readdirSync(target, { recursive: true, encoding: 'utf8' })) {
    const path = join(target, file);
    if (file.endsWith('.d.ts')) writeFileSync(path, publicView(readFileSync(path, 'utf8')));
  }
}

/** Runs the compiler in a folder; returns what it says. */
function compile(folder: string, compilerOptions: object, files: readonly string[]): string {
  const config = { extends: join(REPOSITORY, 'tsconfig.base.json'), compilerOptions, files };
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config));
  const { stdout, stderr, error } = spawnSync(COMPILER, ['-p', folder], { encoding: 'utf8' });
  if (error) throw error;
  return `${stdout}${stderr}`;
}

/** The compiler explains each error from the outside in: what is wrong stands last. */
function complaints(said: string, check: readonly string[]): string[] {
  return said
    .split(/^(?=\S)/m)
    .filter((text) => text.trim() !== '')
    .map((text) => {
      const line = check[Number(/^\S*check\.ts\((\d+)/.exec(text)?.[1]) - 1] ?? '';
      const name = /typeof then_([\w.]+)/.exec(line)?.[1];
      const [first = '', ...details] = text.trim().split('\n');
      const why = details.at(-1)?.trim() ?? first.replace(/^.*error TS\d+: /, '');
      return name === undefined ? first : `${name}: ${why}`;
    });
}

/** Lines of a module that compiles if what is exported today can stand where the recorded exports stood. */
function comparison(release: string, published: Published): string[] {
  const name = recordedName(published);
  const id = name.replaceAll('-', '_');
  const declarations = readFileSync(join(recordOf(release).types, `${name}.d.ts`), 'utf8');
  // Only the last statement tells types from values.
  const { values, types } = exportsOf(declarations.slice(declarations.lastIndexOf('export {')));
  // Such a list may grow.
  const folder = join(recordOf(release).types, name);
  const texts = [
    declarations,
    ...declarationsIn(folder).map((file) => readFileSync(join(folder, file), 'utf8')),
  ];
  const isList = (value: string) => texts.some((text) => text.includes(`declare const ${value}: readonly [`));
  const now = `./now/${published.folder}/src/index.js`;
  return [
    `import * as then_${id} from '../../fixtures/${release}/types/${name}.js';`,
    `import * as now_${id} from '${now}';`,
    ...values.map((value) =>
      isList(value)
        ? `export const ${id}_${value}: Gone<typeof then_${id}.${value}, typeof now_${id}.${value}> = 'nothing';`
        : `export const ${id}_${value}: typeof then_${id}.${value} = now_${id}.${value};`,
    ),
    `export type { ${types.map((type) => `${type} as ${id}_type_${type}`).join(', ')} } from '${now}';`,
  ];
}

/** What the `export { … }` statements of a file name. */
function exportsOf(declarations: string): { values: string[]; types: string[] } {
  const names = [...declarations.matchAll(/^export \{([^}]*)\}/gm)]
    .flatMap(([, list = '']) => list.split(','))
    .map((entry) => entry.trim().replace(/\S+ as /, ''));
  const isType = (name: string) => name.startsWith('type ');
  return {
    values: names.filter((name) => name !== '' && !isType(name)),
    types: names.filter(isType).map((name) => name.slice('type '.length)),
  };
}

/**
 * Records a release whose packages were built in `checkout`. Each package gets a folder with its declarations, and
 * a file that lists its exports. Bundled declarations do not tell a class from its type; the built module does.
 */
export function recordTypes(checkout: string, target: string): void {
  const packages = publishedIn(checkout);
  const entries = new Map(
    packages.flatMap((one) => [
      [one.name, `../${recordedName(one)}/index.js`],
      [`${one.name}/internal`, `../${recordedName(one)}/internal.js`],
    ]),
  );
  for (const one of packages) {
    const [dist, name] = [join(checkout, one.folder, 'dist'), recordedName(one)];
    const read = (file: string): string =>
      publicView(readFileSync(join(dist, file), 'utf8')).replace(
        /(?<=(?:from|import) ')[^']+/g,
        (path) => entries.get(path) ?? path,
      );
    mkdirSync(join(target, name), { recursive: true });
    for (const file of declarationsIn(dist)) writeFileSync(join(target, name, file), read(file));
    const list = `import(${JSON.stringify(join(dist, 'index.js'))}).then((all) => console.log(Object.keys(all).join()))`;
    const built = execFileSync(process.execPath, ['-e', list], { encoding: 'utf8' }).trim().split(',');
    const { values, types } = exportsOf(read('index.d.ts'));
    const marked = [...values, ...types].map((each) => (built.includes(each) ? each : `type ${each}`));
    writeFileSync(
      join(target, `${name}.d.ts`),
      `export {\n  ${marked.join(',\n  ')}\n} from './${name}/index.js';\n`,
    );
  }
}
