import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

/** spin searches all states of the models in `models`. The README there says what they show. */
const run = promisify(execFile);
const MODELS = join(import.meta.dirname, '../models');
const WRITES = process.env['DMLOG_MODEL_WRITES'] ?? '3';
const MORE_FAULTS = Number(process.env['DMLOG_MODEL_MORE_FAULTS'] ?? 0);
const TIMEOUT_MS = 600_000 * (1 + MORE_FAULTS);

const CASES = [
  { model: 'writes', faults: 3, counterChecks: 12 },
  { model: 'drops', faults: 5, counterChecks: 2 },
] as const;

/** The names of a model's counter-checks, in the order of their numbers, which begin at 1. */
async function counterChecksOf(path: string): Promise<string[]> {
  const [head = ''] = (await readFile(path, 'utf8')).split('#define KEEPS');
  const found = [...head.matchAll(/^#define (\w+) (\d+)$/gm)];
  expect(found.map(([, , number]) => Number(number))).toEqual(found.map((_, index) => index + 1));
  return found.map(([, name = '']) => name);
}

for (const { model, faults, counterChecks } of CASES) {
  const path = join(MODELS, `${model}.pml`);
  const names = await counterChecksOf(path);

  describe(`${model}.pml`, { timeout: TIMEOUT_MS }, () => {
    let cwd: string;

    async function verify(without: number): Promise<string> {
      const env = { WITHOUT: String(without), WRITES, FAULTS: String(faults + MORE_FAULTS) };
      // -E: a state in which nothing more can happen is no error, as writes and faults are counted.
      return (await run('./pan', ['-E', '-n', '-m10000', '-w24'], { cwd, env })).stdout;
    }

    beforeAll(async () => {
      cwd = await mkdtemp(join(tmpdir(), 'dmlog-model-'));
      await run('spin', ['-a', path], { cwd });
      await run('cc', ['-O1', '-w', '-DSAFETY', '-DNOREDUCE', '-DMEMLIM=16000', '-o', 'pan', 'pan.c'], {
        cwd,
      });
    }, TIMEOUT_MS);
    afterAll(() => rm(cwd, { recursive: true, force: true }));

    it('keeps its promises in every state', async () => {
      expect(names).toHaveLength(counterChecks);
      const said = await verify(0);
      expect(said).toContain('errors: 0');
      expect(said).not.toMatch(/Search not completed|depth too small/);
    });

    it.each(names)('breaks a promise without %s', async (name) => {
      expect(await verify(names.indexOf(name) + 1)).toMatch(/assertion violated +!\(\w+\)/);
    });
  });
}
