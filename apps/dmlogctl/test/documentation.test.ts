import fs from 'node:fs';
import { LOG_EVENTS } from '@dmlog/control';
import { describe, expect, it } from 'vitest';
import { EXIT_CODE_TEXTS } from '../src/program.js';
import { CLUSTER_COLUMNS, HOT_COLUMNS, LEG_COLUMNS, STATUS_COLUMNS } from '../src/views/status-table.js';
import { run } from './helpers/daemon.js';

const read = (path: string): string => fs.readFileSync(new URL(path, import.meta.url), 'utf8');
const page = read('../../../docs/reference/dmlogctl.md');
const readme = read('../README.md');

/** A section by its title, without what follows the next one. */
const section = (text: string, title: string): string =>
  (text.split(`\n## ${title}\n`)[1] ?? '').split('\n## ')[0] as string;
/** The first cells of a table's rows; several names may stand in one. */
const firstCells = (text: string): string[] =>
  [...text.matchAll(/^\| (`.*?) \|/gm)].map(([, cell]) => cell as string);
/** Titles of columns, in the order of the tables. */
const titlesIn = (text: string): string[] =>
  [...text.matchAll(/^\| ([A-Z][A-Z ]*) \|/gm)].map(([, title]) => title as string);

/** What stands on the page is stable: a change of it is to be seen here. */
describe('the page of dmlogctl', () => {
  const columns = section(page, 'Columns of status').split('\n### In a pipe\n')[1] as string;

  it('has the columns of status, in their order', () => {
    const shown = [...STATUS_COLUMNS, ...CLUSTER_COLUMNS, ...LEG_COLUMNS, ...HOT_COLUMNS];
    expect(titlesIn(columns)).toEqual(shown.map(({ title }) => title));
  });

  it('has every word for the health of a mirror', () => {
    const source = read('../../../packages/control/src/status/condition.ts');
    const words = [...source.matchAll(/\b(?:bad|busy)\('([a-z ]+)'\)/g)].map(([, word]) => `\`${word}\``);
    const named = firstCells(section(page, 'Columns of status')).join(' ');
    expect(words.length).toBeGreaterThan(5);
    expect(words.filter((word) => !named.includes(word))).toEqual([]);
  });

  it('has every event, and no other', () => {
    const named = firstCells(section(page, 'Events of watch')).flatMap((cell) =>
      [...cell.matchAll(/`([a-z-]+)`/g)].map(([, name]) => name as string),
    );
    expect(named.sort()).toEqual([...LOG_EVENTS].sort());
  });

  it('has every command', async () => {
    const commandsOf = async (...group: string[]): Promise<string[]> =>
      [...(await run([...group, '--help'])).out.matchAll(/^ {2}([a-z]+)[ |].*/gm)]
        .filter(([, name]) => name !== 'help')
        .map(([, name]) => [...group, name].join(' '));
    const commands: string[] = [];
    for (const command of await commandsOf()) {
      const { out } = await run([command, '--help']);
      commands.push(...(out.includes('\nCommands:') ? await commandsOf(command) : [command]));
    }
    const named = firstCells(page.split('\n## ')[0] as string).join(' ');
    const unnamed = commands.filter((name) => !named.includes(`\`${name}\``));
    expect(commands).toContain('leg add');
    expect({ commands: commands.length > 12, unnamed }).toEqual({ commands: true, unnamed: [] });
  });

  it('and the README has the exit codes', () => {
    const rows = [...section(readme, 'Errors').matchAll(/^\| (\d+) \| (.*) \|$/gm)];
    expect(rows.map(([, code, text]) => [Number(code), (text as string).replaceAll('`', '')])).toEqual(
      EXIT_CODE_TEXTS.map(([code, text]) => [code, text]),
    );
  });
});
