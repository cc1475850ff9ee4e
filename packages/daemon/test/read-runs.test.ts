import { RequestType as R } from '@dmlog/protocol';
import { expect, it, onTestFinished, vi } from 'vitest';
import { RUN_MIN } from '../src/requests/read-runs.js';
import { Kernel, log } from './kernel.js';

it('the transport may answer a run of reads only while all regions are in sync, and they are counted', async () => {
  const [kernel, A] = [await Kernel.start(), log('LVM-a', 0x1000)];
  onTestFinished(() => kernel.daemon.stop('test'));
  const repeatReply = vi.fn<(below: number, onRepeated: (count: number) => void) => void>();
  kernel.transport.repeatReply = repeatReply;
  const read = async (times: number): Promise<void> => {
    for (let i = 0; i < times; i++) await kernel.ask(A, R.IN_SYNC, 0);
  };
  const requests = (): number => kernel.daemon.status().logs[0]?.requests ?? 0;
  await kernel.resume(A, '16384 core 1024 nosync');
  await read(RUN_MIN);
  expect(repeatReply.mock.calls).toEqual([[16, expect.any(Function)]]);
  const before = requests();
  repeatReply.mock.calls[0]?.[1](5);
  expect(requests()).toBe(before + 5);

  await kernel.ask(A, R.SET_REGION_SYNC, 15, 0);
  await read(2 * RUN_MIN);
  expect(repeatReply).toHaveBeenCalledTimes(1);
});
