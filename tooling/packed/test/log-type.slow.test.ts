import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, inject, it } from 'vitest';
import { REPOSITORY } from '../src/packages.js';
import { must } from '../src/run.js';

const { directory, tarballs } = inject('packed');
const NPM = { npm_config_prefer_offline: 'true', npm_config_audit: 'false', npm_config_fund: 'false' };

// The last chapter needs a kernel: tooling/lab/test/readme.lab.test.ts runs it.
it('the tutorial of a log type leads from an empty folder to passing tests and a daemon', {
  timeout: 600_000,
}, async () => {
  const cwd = join(directory, 'log-type');
  mkdirSync(cwd);
  const [tutorial = ''] = readFileSync(join(REPOSITORY, 'docs/start/log-type.md'), 'utf8').split(
    '\n## Run it\n',
  );
  let said = '';
  for (const [, language, text = ''] of tutorial.matchAll(/^```(ts|sh)\n(.*?)^```$/gms)) {
    if (language === 'ts') writeFileSync(join(cwd, /^\/\/ (\S+)/.exec(text)?.[1] as string), text);
    else {
      const commands = text.replace(/@dmlog\/[\w-]+/g, (name) => tarballs[name] as string);
      said += await must('bash', ['-ec', commands], { cwd, env: NPM });
    }
  }
  expect(said).toMatch(/reports a region once, across a restart.* pass [1-9]\d\n. fail 0\n/s);
  expect(said).toContain('Usage: watchd');
});
