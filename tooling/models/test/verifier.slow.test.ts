import { describe, expect, it, onTestFinished } from 'vitest';
import { pathOf } from '../src/models.js';
import { compileVerifier } from '../src/verifier.js';

describe('the verifier', () => {
  it.each([
    { limit: 'depth', limits: { depthSteps: 20 }, says: 'max search depth too small' },
    // The hash table alone takes 128 MB.
    { limit: 'memory', limits: { memoryMegabytes: 135 }, says: 'reached -DMEMLIM bound' },
  ])('decides nothing when its $limit ends the search', async ({ limits, says }) => {
    const verifier = await compileVerifier(pathOf('writes.pml'), limits);
    onTestFinished(verifier.remove);
    const verdict = await verifier.search({ without: 0, writes: 2, faults: 2 });
    expect(verdict).toEqual({ kind: 'undecided', said: expect.stringContaining(says) });
    expect(verdict).toMatchObject({ said: expect.stringContaining('errors: 0') });
  });

  it('passes on what spin says of a model that it cannot read', async () => {
    await expect(compileVerifier(pathOf('absent.pml'))).rejects.toThrow(/absent\.pml: No such file/);
  });
});
