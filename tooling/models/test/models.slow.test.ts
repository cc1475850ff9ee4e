import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { MODELS, pathOf, rulesOf } from '../src/models.js';
import { compileVerifier, type Verifier } from '../src/verifier.js';

const WRITES = process.env['DMLOG_MODEL_WRITES'];
const MORE_FAULTS = Number(process.env['DMLOG_MODEL_MORE_FAULTS'] ?? 0);
const TIMEOUT_MS = 600_000 * (1 + MORE_FAULTS);

for (const { file, writes, faults, counterChecks } of MODELS) {
  const rules = await rulesOf(file);

  describe(file, { timeout: TIMEOUT_MS }, () => {
    let verifier: Verifier;

    beforeAll(async () => {
      verifier = await compileVerifier(pathOf(file));
    }, TIMEOUT_MS);
    afterAll(() => verifier?.remove());

    it('has a number and a counter-check for each rule', () => {
      expect([...rules]).toEqual(Object.keys(counterChecks).map((rule, index) => [rule, index + 1]));
    });

    it('keeps its promises in every state', async () => {
      const settings = { without: 0, writes: Number(WRITES ?? writes), faults: faults + MORE_FAULTS };
      expect(await verifier.search(settings)).toEqual({ kind: 'holds' });
    });

    it.each([...rules])('breaks a promise without %s', async (rule, without) => {
      const verdict = await verifier.search({ without, writes, faults });
      expect(verdict).toEqual({ kind: 'violated', promise: counterChecks[rule] });
    });
  });
}
