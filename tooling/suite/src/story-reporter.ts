import type { UserConsoleLog } from 'vitest';
import type { TestCase, TestModule, TestSpecification, Vitest } from 'vitest/node';
import { DefaultReporter } from 'vitest/node';
import type { TestRecord } from './report.js';
import { Story } from './story.js';

/** Of the tests that `npm run test:long` runs: tooling/config/vitest.mjs. */
export const LONG_TAG = 'long';

const LINES_OF_ERROR = 4;
/** What the lab prints before a second attempt: tooling/lab/src/second-attempt.ts. */
const RIG_FAILURE = /^the rig failed and is tried again: (.*)$/gm;

/**
 * Has a {@link Story} told of vitest's run. What a test prints is shown only where it fails; errors are
 * vitest's own to print.
 */
export class StoryReporter extends DefaultReporter {
  readonly #story: Story;
  readonly #isShared: boolean;

  /** `story`: one that somebody else ends. */
  constructor(story?: Story) {
    super({ summary: false, silent: 'passed-only' });
    this.#story = story ?? new Story((line) => this.log(line));
    this.#isShared = story !== undefined;
  }

  /** The banner names a version and a folder: both are known. */
  override onInit(ctx: Vitest): void {
    this.ctx = ctx;
    this.start = performance.now();
  }

  override onTestRunStart(specifications: readonly TestSpecification[]): void {
    super.onTestRunStart(specifications);
    this.#story.expects(specifications.length);
  }

  override onUserConsoleLog(log: UserConsoleLog, state?: ReturnType<TestCase['result']>['state']): void {
    // With a state it is the output of a failed test, for the second time.
    if (state === undefined) {
      const file = this.ctx.state.idMap.get(log.taskId ?? '')?.file.name ?? 'a test';
      for (const [, what] of log.content.matchAll(RIG_FAILURE)) this.#story.rigFailed(`${file}: ${what}`);
    }
    super.onUserConsoleLog(log, state);
  }

  protected override printTestModule(module: TestModule): void {
    const failed = !module.ok();
    if (failed) {
      super.printTestModule(module);
      // Where it happened follows at the end of the run, which may be far.
      for (const test of module.children.allTests('failed'))
        for (const { message } of test.result().errors ?? [])
          this.log(`  ${test.name}: ${firstLines(message)}`);
    }
    const path = this.relative(module.moduleId);
    const isLongRun = this.ctx.config.tagsFilter?.includes(LONG_TAG) === true;
    const tests = [...module.children.allTests()]
      .filter((test) => !isLongRun || isLong(test))
      .map((test) => recordOf(path, test, isLong(test) && !isLongRun));
    this.#story.ended({ path, tests, failed, milliseconds: module.diagnostic().duration });
  }

  override reportTestSummary(): void {
    if (!this.#isShared) this.#story.end();
  }
}

const firstLines = (text: string): string => text.split('\n').slice(0, LINES_OF_ERROR).join('\n    ');

const isLong = (test: TestCase): boolean => test.tags.includes(LONG_TAG);

function recordOf(path: string, test: TestCase, isLeftOut: boolean): TestRecord {
  const result = test.result();
  const error = result.errors?.[0];
  const reason = isLeftOut ? '`npm run test:long` runs it' : undefined;
  return {
    name: `${path}: ${test.fullName}`,
    state: result.state,
    milliseconds: test.diagnostic()?.duration ?? 0,
    note: result.state === 'skipped' ? (result.note ?? reason) : error && firstLines(error.message),
  };
}
