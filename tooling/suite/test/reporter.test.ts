import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createVitest } from 'vitest/node';
import { Story } from '../src/story.js';
import { StoryReporter } from '../src/story-reporter.js';

const LAB = join(import.meta.dirname, '../../lab/src');

/** The lines that a run of one test file prints. */
async function storyOf(name: string, source: string, options: object = {}): Promise<string[]> {
  const root = mkdtempSync(join(tmpdir(), 'reporter-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  writeFileSync(join(root, name), source);
  const lines: string[] = [];
  const story = new Story((line) => lines.push(line));
  const reporters = [new StoryReporter(story)];
  const vitest = await createVitest('test', {
    root,
    config: false,
    watch: false,
    globals: true,
    reporters,
    ...options,
  });
  await vitest.start().finally(() => vitest.close());
  story.end();
  return lines;
}

it.for([
  ['!long', /long\.test\.mjs: lasts: `npm run test:long` runs it\n.*1 passed, 0 failed, 1 skipped$/s],
  ['long', /s {2}long\.test\.mjs: lasts\n\n1 passed, 0 failed, 0 skipped$/],
] as const)('says which long tests a run leaves out, with the filter %s', async ([filter, summary]) => {
  const source = "it('ends soon', () => {}); it('lasts', { tags: 'long' }, () => {});";
  const lines = await storyOf('long.test.mjs', source, { tags: [{ name: 'long' }], tagsFilter: [filter] });
  expect(lines.join('\n')).toMatch(summary);
});

it('lists a boot that the lab repeated, although the test passed and its output is hidden', async () => {
  const lines = await storyOf(
    'boots.test.mjs',
    `import { LabError } from '${LAB}/errors.ts';
    import { withSecondAttempt } from '${LAB}/second-attempt.ts';
    let boots = 0;
    it('boots', () => withSecondAttempt('ERR_LAB_BOOT', async () => {
      if (boots++ === 0) throw new LabError('ERR_LAB_BOOT', 'machine m0 hangs\\nits console');
    }));`,
  );
  expect(lines.join('\n')).toContain(
    'Failures of the rig that were tried again:\n  boots.test.mjs: ERR_LAB_BOOT: machine m0 hangs\n\n',
  );
  expect(lines.at(-1)).toBe('1 passed, 0 failed, 0 skipped');
});
