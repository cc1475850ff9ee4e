import { expect, it, vi } from 'vitest';
import { PriorityBoost } from '../src/upgrade/priority-boost.js';

/** A process with priority 5; `given` has those that it was given. */
function system(isAllowed = true) {
  const given: number[] = [];
  const getPriority = vi.fn(() => 5);
  const setPriority = (...args: [number] | [number, number]) => {
    given.push(args.at(-1) as number);
    if (!isAllowed) throw new Error('EACCES');
  };
  return { given, getPriority, setPriority };
}

it('has the highest priority while it lasts, and then the one before', () => {
  const { given, ...os } = system();
  const boost = new PriorityBoost(os);
  boost.end();
  boost.begin();
  boost.begin();
  boost.end();
  boost.end();
  expect(given).toEqual([-20, 5]);
  expect(os.getPriority).toHaveBeenCalledOnce();
});

it('changes nothing where the process may not have it', () => {
  const { given, ...os } = system(false);
  const boost = new PriorityBoost(os);
  boost.begin();
  boost.end();
  expect(given).toEqual([-20]);
});
