/** What a run of tests has come to, as lines for a person. Pure. */

export interface TestRecord {
  /** Package, file and name: enough to run it alone. */
  readonly name: string;
  readonly state: 'passed' | 'failed' | 'skipped' | 'pending';
  readonly milliseconds: number;
  /** Why it was skipped, or the start of its first error. */
  readonly note?: string | undefined;
}

const SLOWEST_SHOWN = 10;

/** `0.8 s`, `12 s`, `2 min 5 s`. */
export function formatSeconds(milliseconds: number): string {
  const seconds = milliseconds / 1000;
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  const whole = Math.round(seconds);
  return whole < 60 ? `${whole} s` : `${Math.floor(whole / 60)} min ${whole % 60} s`;
}

/** What stands under a run: why tests were skipped, which were the slowest, which failed, and how many there were. */
export function summaryLines(tests: readonly TestRecord[], rigFailures: readonly string[]): string[] {
  const count = (state: TestRecord['state']): number => tests.filter((test) => test.state === state).length;
  const slowest = tests
    .filter(({ milliseconds }) => milliseconds > 0)
    .sort((a, b) => b.milliseconds - a.milliseconds)
    .slice(0, SLOWEST_SHOWN);
  return [
    ...skippedLines(tests),
    ...(rigFailures.length === 0
      ? []
      : ['Failures of the rig that were tried again:', ...rigFailures.map((line) => `  ${line}`), '']),
    'The slowest tests:',
    ...slowest.map(({ name, milliseconds }) => `  ${formatSeconds(milliseconds).padStart(12)}  ${name}`),
    '',
    ...failedLines(tests),
    `${count('passed')} passed, ${count('failed')} failed, ${count('skipped') + count('pending')} skipped`,
  ];
}

/** A lane prints its errors when it ends, which may be long before the end of the output. */
function failedLines(tests: readonly TestRecord[]): string[] {
  const lines = tests.flatMap(({ name, state, note }) =>
    state === 'failed' ? [`  ${name}`, ...(note === undefined ? [] : [`    ${note}`])] : [],
  );
  return lines.length === 0 ? [] : ['Failed:', ...lines, ''];
}

/** One line for each reason. */
function skippedLines(tests: readonly TestRecord[]): string[] {
  const reasons = new Map<string, string[]>();
  for (const { name, state, note } of tests) {
    if (state !== 'skipped') continue;
    const reason = note ?? 'no reason given';
    reasons.set(reason, [...(reasons.get(reason) ?? []), name]);
  }
  if (reasons.size === 0) return [];
  const lines = [...reasons].map(([reason, names]) => {
    const more = names.length === 1 ? '' : ` and ${names.length - 1} more`;
    return `  ${names[0]}${more}: ${reason}`;
  });
  return ['Skipped:', ...lines, ''];
}
