import type { MakeLog } from '@dmlog/daemon';
import { CoreLog, type Effects } from '@dmlog/log';
import type { FrameView } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import { TestHost } from '../../log/test/host.js';
import { checksOf, complianceChecks } from '../src/compliance.js';

/** Answers each FLUSH at its next tick. */
class LateLog extends CoreLog {
  readonly #flushes: [seq: number, port: number][] = [];

  override get needsTick(): boolean {
    return this.#flushes.length > 0;
  }

  override tick(_nowMs: number, effects: Effects): void {
    for (const [seq, port] of this.#flushes.splice(0)) effects.late.push(seq, port, 0);
  }

  protected override onFlush(view: FrameView, port: number, effects: Effects): void {
    this.#flushes.push([view.seq, port]);
    effects.later();
  }
}

describe.each([
  ['core', complianceChecks((...args) => new CoreLog(...args))],
  [
    'disk',
    checksOf('disk /dev/log', (text, reconnected) => new TestHost(text, { reconnected, keeps: true })),
  ],
  ['a type that answers later', complianceChecks((...args) => new LateLog(...args))],
])('%s', (_type, checks) => {
  for (const { name, run } of checks) it(name, run);
});

class ForgetsMarks extends CoreLog {
  protected override onDirtied(region: number): void {
    this.clean.set(region);
  }
}

class FailsFlushes extends CoreLog {
  protected override onFlush(_view: FrameView, _port: number, effects: Effects): void {
    effects.fail(5);
  }
}

it.each<[string, MakeLog, string]>([
  [
    'forgets marks',
    (...args) => new ForgetsMarks(...args),
    'IS_CLEAN 3 was answered with "VALUE 1", not with "VALUE 0"',
  ],
  ['fails flushes', (...args) => new FailsFlushes(...args), 'FLUSH failed with errno 5'],
  ['drops `home`', (parameters, reconnected) => new CoreLog(parameters, reconnected), 'passes `home` on'],
  [
    'drops `reconnected`',
    (parameters, _, home) => new CoreLog(parameters, false, home),
    'passes `reconnected` on',
  ],
])('a type that %s fails, and is told why', async (_fault, makeLog, told) => {
  const failures: string[] = [];
  for (const { name, run } of complianceChecks(makeLog))
    await run().catch((error: Error) => failures.push(`${name}: ${error.message}`));
  expect(failures.join('\n')).toContain(told);
});
