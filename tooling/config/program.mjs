/** What makes a program of one file that starts fast: options and plugins for esbuild. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

/** What a licence's file is called. */
const LICENCE = /^(licen[cs]e|copying|notice)(\.|$)/i;
/** Libraries that most starts do not need. Our sources must import them by names, not by default. */
const LATE = /^(pino|pngjs|prom-client|node:http)$/;

export const PROGRAM_OPTIONS = { conditions: ['dmlog-source'], minifySyntax: true, minifyWhitespace: true };

/**
 * The libraries of {@link LATE} are in the file, and run when a name of theirs is first used. What an app
 * loads by `import('./name.js')` is not in it: the build needs an entry `cli.name` for that.
 */
export const lateLibraries = {
  name: 'late libraries',
  setup(build) {
    build.onResolve({ filter: LATE }, ({ path, importer, resolveDir }) =>
      importer.endsWith('.ts') ? { path, namespace: 'late', pluginData: resolveDir } : undefined,
    );
    build.initialOptions.supported = { 'dynamic-import': false };
    build.onResolve({ filter: /^\.\/[\w-]+\.js$/ }, ({ path, kind }) =>
      kind === 'dynamic-import' ? { path: `./cli.${basename(path, '.js')}.cjs`, external: true } : undefined,
    );
    // An import copies a module's own names at once, and keeps its prototype.
    build.onLoad({ filter: LATE, namespace: 'late' }, ({ path, pluginData }) => ({
      contents: `module.exports = Object.create(new Proxy({}, {
        get: (_, name) => (name === '__esModule' ? undefined : require('${path}')[name]),
      }));`,
      resolveDir: pluginData,
    }));
  },
};

/** Addons stay in their packages, where users may have built their own. The program must depend on those. */
export const addonsInPackages = {
  name: 'addons in packages',
  setup(build) {
    build.onLoad({ filter: /\/packages\/[^/]+\/src\/.*\.ts$/ }, ({ path }) => {
      const source = readFileSync(path, 'utf8');
      if (!source.includes('import.meta.url')) return undefined;
      const { name } = JSON.parse(
        readFileSync(`${path.slice(0, path.lastIndexOf('/src/'))}/package.json`, 'utf8'),
      );
      const entryUrl = `function entryUrl() {
        return require('node:url').pathToFileURL(require('node:module').createRequire(__filename).resolve('${name}')).href;
      }`;
      return { contents: source.replaceAll('import.meta.url', 'entryUrl()') + entryUrl, loader: 'ts' };
    });
  },
};

/** Writes the licences of the libraries in the program beside it. @param {string} file */
export const licencesIn = (file) => ({
  name: 'licences',
  setup({ initialOptions, onEnd }) {
    initialOptions.metafile = true;
    const { outdir, absWorkingDir = process.cwd() } = initialOptions;
    onEnd(({ metafile }) => {
      if (metafile === undefined) return;
      mkdirSync(outdir, { recursive: true });
      writeFileSync(join(outdir, file), licencesOf(absWorkingDir, Object.keys(metafile.inputs)));
    });
  },
});

/**
 * The licences of all packages that these files are of.
 *
 * @param {string} root
 * @param {string[]} files
 */
function licencesOf(root, files) {
  const folders = files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? []);
  return [...new Set(folders)]
    .sort()
    .map((folder) => {
      const { name, version, license } = JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'));
      const texts = readdirSync(join(root, folder)).filter((file) => LICENCE.test(file));
      return [
        `${name} ${version}, ${license}`,
        ...texts.map((file) => readFileSync(join(root, folder, file), 'utf8').trim()),
      ].join('\n\n');
    })
    .join(`\n\n${'-'.repeat(80)}\n\n`);
}
