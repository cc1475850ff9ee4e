import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { clusterd } from '@dmlog/clusterd';
import { runCommand } from '@dmlog/daemon';
import { parseConfig } from '@dmlog/daemon/internal';
import { singled } from '@dmlog/singled';
import { describe, expect, it } from 'vitest';
import { commandsOf, missingCommands } from '../src/commands.js';
import { RELEASES, recordOf } from '../src/released.js';
import { brokenTypes } from '../src/types.js';
import { saidByDmlogctl } from './said.js';

/** What today's programs complete. */
async function completions(): Promise<string> {
  const said = [await saidByDmlogctl('completion', 'bash')];
  const out = (text: string) => void said.push(text);
  for (const program of [singled, clusterd])
    await runCommand(['completion', 'bash'], { ...program, out, error: out });
  return said.join('');
}

/** A difference that takes nothing away is no failure, and may be recorded with the next release: see README.md. */
describe.each(RELEASES)('what %s offered to programs is still there', (release) => {
  const record = recordOf(release);

  it('programs that import the packages compile: names, arguments, results, exit codes, fields of the status', () => {
    expect(brokenTypes(release)).toEqual([]);
  });

  it('commands and options', async () => {
    const then = JSON.parse(readFileSync(record.commands, 'utf8'));
    expect(Object.keys(then)).toEqual(expect.arrayContaining(['singled', 'clusterd', 'dmlogctl status']));
    expect(missingCommands(then, commandsOf(await completions()))).toEqual([]);
  });

  it.each(readdirSync(record.configurations))('the configuration %s', (name) => {
    const text = readFileSync(join(record.configurations, name), 'utf8');
    expect(parseConfig(text, name)).toMatchObject({ runtimeDir: '/run/dmlog' });
  });
});
