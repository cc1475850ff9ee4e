import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createVitest } from 'vitest/node';
import { Story } from '../src/story.js';
import { StoryReporter } from '../src/story-reporter.js';

const LAB = join(import.meta.dirname, '../../lab/src');

it('lists a boot that the lab repeated, although the test passed and its output is hidden', async () => {
  const root = mkdtempSync(join(tmpdir(), 'reporter-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  writeFileSync(
    join(root, 'boots.test.mjs'),
    `import { LabError } from '${LAB}/errors.ts';
    import { withSecondAttempt } from '${LAB}/second-attempt.ts';
    let boots = 0;
    it('boots', () => withSecondAttempt('ERR_LAB_BOOT', async () => {
      if (boots++ === 0) throw new LabError('ERR_LAB_BOOT', 'machine m0 hangs\\nits console');
    }));`,
  );
  const lines: string[] = [];
  const story = new Story((line) => lines.push(line));
  const reporters = [new StoryReporter(story)];
  const vitest = await createVitest('test', { root, config: false, watch: false, globals: true, reporters });
  await vitest.start().finally(() => vitest.close());
  story.end();
  expect(lines.join('\n')).toContain(
    'Failures of the rig that were tried again:\n  boots.test.mjs: ERR_LAB_BOOT: machine m0 hangs\n\n',
  );
  expect(lines.at(-1)).toBe('1 passed, 0 failed, 0 skipped');
});
