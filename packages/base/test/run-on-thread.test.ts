import { expect, it } from 'vitest';
import { runOnThread } from '../src/run-on-thread.js';

const run = (script: string, input = '') => runOnThread('sh', ['-c', script], input, 60_000);

it('gives each command its own answer, after a failure and side by side', async () => {
  await expect(run('echo broken >&2; false')).rejects.toThrow(/: broken$/);
  expect(await Promise.all([run('cat', 'one'), run('cat', 'two')])).toEqual(['one', 'two']);
  await expect(run('\0')).rejects.toThrow('null bytes');
  expect(await Promise.all([run('cat', 'three'), run('cat', 'four')])).toEqual(['three', 'four']);
});
