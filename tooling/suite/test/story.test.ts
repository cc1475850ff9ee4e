import { expect, it } from 'vitest';
import { formatSeconds, type TestRecord } from '../src/report.js';
import { Story } from '../src/story.js';

const test = (name: string, more: Partial<TestRecord> = {}): TestRecord => ({
  name,
  state: 'passed',
  milliseconds: 10,
  ...more,
});

/** What a story says, without the time since its start. */
function told(tell: (story: Story) => void): string[] {
  const lines: string[] = [];
  tell(new Story((line) => lines.push(line.replace(/^( *\d+\/\d+) +\S+ s /, '$1 …'))));
  return lines;
}

it('says how far a run is, and how long each file took', () => {
  const lines = told((story) => {
    story.expects(2);
    story.expects(9);
    story.ended({ path: 'a.test.ts', tests: [test('a'), test('b')], failed: false, milliseconds: 840 });
    const skipped = test('c', { state: 'skipped' });
    story.ended({ path: 'b.test.ts', tests: [test('d'), skipped], failed: true, milliseconds: 125_000 });
    story.ended({ path: 'c.test.ts', tests: [skipped], failed: false, milliseconds: 0 });
  });
  expect(lines).toEqual([
    ' 1/11 … ✓ a.test.ts (2 tests, 0.8 s)',
    ' 2/11 … ✗ b.test.ts (1 tests, 1 skipped, 2 min 5 s)',
    ' 3/11 … - c.test.ts (0 tests, 1 skipped, 0.0 s)',
  ]);
});

it('ends with what was skipped and why, the ten slowest tests, and each failure', () => {
  const many = Array.from({ length: 12 }, (_, i) => test(`t${i}`, { milliseconds: i * 1000 }));
  const left = ['x', 'y'].map((name) =>
    test(name, { state: 'skipped', note: 'there is no chromium', milliseconds: 0 }),
  );
  const lines = told((story) => {
    story.ended({
      path: 'a',
      tests: [...many, ...left, test('z', { state: 'failed', note: 'expected 1 to be 2' })],
      failed: true,
      milliseconds: 1,
    });
    story.rigFailed('a: ERR_LAB_BOOT: machine m0 did not answer');
    story.end();
  });
  expect(lines.slice(1)).toEqual([
    '',
    'Skipped:',
    '  x and 1 more: there is no chromium',
    '',
    'Failures of the rig that were tried again:',
    '  a: ERR_LAB_BOOT: machine m0 did not answer',
    '',
    'The slowest tests:',
    ...[11, 10, 9, 8, 7, 6, 5, 4, 3, 2].map(
      (seconds) => `${formatSeconds(seconds * 1000).padStart(14)}  t${seconds}`,
    ),
    '',
    'Failed:',
    '  z',
    '    expected 1 to be 2',
    '',
    '12 passed, 1 failed, 2 skipped',
  ]);
});
