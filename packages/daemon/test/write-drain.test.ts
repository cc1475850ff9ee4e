import { CoreLog, Effects, parseConstructor, ReplyKind } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { expect, it, vi } from 'vitest';
import { WriteDrain } from '../src/resync/write-drain.js';

const WRITTEN = 3;

/** The kernel has asked about the region {@link WRITTEN}, and one write is on the first leg. */
function setUp({ holdsWrites = false } = {}) {
  const leg = { inFlight: 1, ended: 0 };
  const replies: number[][] = [];
  const wake = vi.fn(async () => {});
  const log = new CoreLog(parseConstructor('16384 core 1024'));
  const drain = new WriteDrain({
    uuid: 'U',
    log,
    traffic: () => ({
      legsOf: async () => ['8:0', '8:16'],
      writesInFlight: async (number) => (number === '8:0' ? leg.inFlight : 0),
      writesEnded: async (number) => (number === '8:0' ? leg.ended : 0),
      wake,
    }),
    holdsWrites: () => holdsWrites,
    replyWork: (_seq, _port, isWork, region = 0) => void replies.push([isWork, region]),
    whenServed: (run) => run(),
  });
  drain.observe({ type: RequestType.IN_SYNC, region: () => WRITTEN } as unknown as FrameView);
  const offer = (region: number): ReplyKind => {
    const effects = new Effects();
    effects.pair(1, region);
    drain.offers(1, 0, effects);
    if (effects.reply === ReplyKind.PAIR) replies.push([effects.first, effects.second]);
    return effects.reply;
  };
  const repliesBecome = (...wanted: number[][]) => vi.waitFor(() => expect(replies).toEqual(wanted), 10_000);
  return { leg, log, wake, offer, repliesBecome };
}

it('hands out a region at once that the kernel has not asked about', () => {
  expect(setUp().offer(WRITTEN + 1)).toBe(ReplyKind.PAIR);
});

it('hands out no region while a leg keeps its write, and does so when the write has ended', async () => {
  const { leg, offer, repliesBecome } = setUp();
  expect(offer(WRITTEN)).toBe(ReplyKind.LATER);
  await repliesBecome([0, 0]);
  Object.assign(leg, { inFlight: 0, ended: 1 });
  offer(WRITTEN);
  await repliesBecome([0, 0], [1, WRITTEN]);
});

it('wakes the kernel when a write that it has refused a region for has ended', async () => {
  const { leg, log, wake, offer, repliesBecome } = setUp();
  log.request({ type: RequestType.RESUME } as FrameView, 0, new Effects());
  offer(WRITTEN);
  await repliesBecome([0, 0]);
  expect(wake).not.toHaveBeenCalled();
  leg.inFlight = 0;
  await vi.waitFor(() => expect(wake).toHaveBeenCalledOnce(), 10_000);
});

it('does not wait for ever for a leg that others write too', async () => {
  const { leg, offer, repliesBecome } = setUp();
  const others = setInterval(() => leg.ended++, 5);
  offer(WRITTEN);
  await repliesBecome([1, WRITTEN]).finally(() => clearInterval(others));
});

it('hands out no written region while the kernel holds writes for a failed log, though the legs are idle', async () => {
  const { leg, offer, repliesBecome } = setUp({ holdsWrites: true });
  leg.inFlight = 0;
  offer(WRITTEN);
  offer(WRITTEN + 1);
  await repliesBecome([0, 0], [1, WRITTEN + 1]);
});
