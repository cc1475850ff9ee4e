/**
 * Records what a release promises to programs, in a folder that is named after its commit:
 * `node dist/record.js <checkout of the release, with built packages>`.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { commandsOf } from './commands.js';
import { recordOf } from './released.js';
import { recordTypes } from './types.js';

const checkout = resolve(process.argv[2] ?? '.');
const commit = execFileSync('git', ['rev-parse', '--short=7', 'HEAD'], { cwd: checkout, encoding: 'utf8' });
const record = recordOf(commit.trim());
const apps = readdirSync(join(checkout, 'apps'));

mkdirSync(record.types, { recursive: true });
recordTypes(checkout, record.types);

const commands = apps.map((app) => {
  const program = join(checkout, 'apps', app, 'dist', 'cli.cjs');
  return commandsOf(execFileSync(process.execPath, [program, 'completion', 'bash'], { encoding: 'utf8' }));
});
writeFileSync(record.commands, `${JSON.stringify(Object.assign({}, ...commands), null, 2)}\n`);

mkdirSync(record.configurations, { recursive: true });
for (const app of apps) {
  const example = join(checkout, 'apps', app, 'example', `${app}.toml`);
  if (existsSync(example))
    writeFileSync(join(record.configurations, `${app}.toml`), withEveryKey(readFileSync(example, 'utf8')));
}

/** An example has the keys without a default as comments. `fenceCommand` needs its kind of fencing. */
function withEveryKey(example: string): string {
  return example.replace(/^# (\w+ = )/gm, '$1').replace(/^fencing = .*/m, 'fencing = "command"');
}
