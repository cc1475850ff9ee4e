/**
 * Puts the status page into the daemon's code: `import page from './index.html?page'` gives the texts of that
 * file, of `page.css` beside it, and of `main.ts` bundled for a browser. Whatever bundles or runs the daemon's
 * sources needs one of these plugins.
 */
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { build } from 'esbuild';

const SUFFIX = '?page';

/** @param {string} htmlPath */
async function pageAsJson(htmlPath) {
  const folder = dirname(htmlPath);
  const [html, css, { outputFiles, metafile }] = await Promise.all([
    readFile(htmlPath, 'utf8'),
    readFile(join(folder, 'page.css'), 'utf8'),
    build({
      absWorkingDir: folder,
      entryPoints: ['main.ts'],
      bundle: true,
      write: false,
      metafile: true,
      format: 'iife',
      target: 'es2022',
      conditions: ['dmlog-source'],
      // The packages' entries name these. The page must use nothing that needs them.
      external: ['node:*', 'zod', 'smol-toml'],
      logLevel: 'silent',
    }),
  ]);
  const [needed] = Object.values(metafile.outputs).flatMap(({ imports }) => imports);
  if (needed !== undefined)
    throw new Error(`the page's script imports a file that needs ${needed.path}, which a browser lacks`);
  return JSON.stringify({ html, css, script: outputFiles[0].text });
}

/** For esbuild and tsup. */
export const pageForEsbuild = {
  name: 'status page',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /\.html\?page$/ }, ({ path, resolveDir }) => ({
      path: join(resolveDir, path.slice(0, -SUFFIX.length)),
      sideEffects: false,
    }));
    onLoad({ filter: /\.html$/ }, async ({ path }) => ({ contents: await pageAsJson(path), loader: 'json' }));
  },
};

/** The module is virtual, so that vitest's cache goes by its text and not by the HTML file alone. */
const VIRTUAL = '\0page:';

export const pageForVitest = {
  name: 'status page',
  enforce: 'pre',
  resolveId: (source, importer) =>
    source.endsWith(`.html${SUFFIX}`) ? `${VIRTUAL}${dirname(join(dirname(importer), source))}` : null,
  load: async (id) =>
    id.startsWith(VIRTUAL)
      ? `export default ${await pageAsJson(join(id.slice(VIRTUAL.length), 'index.html'))}`
      : null,
};
