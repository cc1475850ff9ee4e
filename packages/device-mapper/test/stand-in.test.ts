import { expect, it } from 'vitest';
import { makeStandIn } from '../src/mirror-legs.js';

/** dmsetup on a machine where `m-missing` exists with this uuid, and has no table. */
function withEmptyDevice(uuid: string) {
  const changes: string[] = [];
  const run = async ([verb = '', ...rest]: readonly string[], input = ''): Promise<string> => {
    if (verb === 'create') throw new Error('Device or resource busy');
    if (verb === 'info') return rest.includes('uuid') ? `${uuid}\n` : '254:7\n';
    if (verb !== 'table') changes.push(`${verb} ${input}`.trim());
    return '\n';
  };
  return { run, changes };
}

it('completes a stand-in that a dead process has left without a table', async () => {
  const { run, changes } = withEmptyDevice('DMLOG-missing-m');
  expect(await makeStandIn(run, 'm', 64)).toBe('254:7');
  expect(changes).toEqual(['load 0 64 error', 'resume']);
});

it('leaves another device of that name alone', async () => {
  const { run, changes } = withEmptyDevice('');
  await expect(makeStandIn(run, 'm', 64)).rejects.toThrow('busy');
  expect(changes).toEqual([]);
});
