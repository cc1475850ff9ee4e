import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const REPOSITORY = fileURLToPath(new URL('../../../', import.meta.url));

/** The `sh` blocks of a page, or of one chapter of it, one after the other. */
export function commandsOf(page: string, chapter?: string): string {
  const text = readFileSync(`${REPOSITORY}${page}`, 'utf8');
  const from = chapter === undefined ? 0 : text.indexOf(`\n## ${chapter}\n`) + 1;
  const to = chapter === undefined ? -1 : text.indexOf('\n## ', from);
  const blocks = text.slice(from, to < 0 ? undefined : to).matchAll(/^```(?:sh)?\n(.*?)^```$/gms);
  return [...blocks].map(([, commands]) => (commands as string).replace(/^npm install.*\n/gm, '')).join('');
}
