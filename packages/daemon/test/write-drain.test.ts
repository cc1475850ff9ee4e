import { CoreLog, Effects, parseConstructor, ReplyKind } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { expect, it, vi } from 'vitest';
import { WriteDrain } from '../src/resync/write-drain.js';

const WRITTEN = 3;

/** The kernel has asked about the region {@link WRITTEN}, and one write is on the first leg. */
function setUp() {
  const leg = { inFlight: 1, ended: 0 };
  const replies: number[][] = [];
  const drain = new WriteDrain({
    uuid: 'U',
    log: new CoreLog(parseConstructor('16384 core 1024')),
    traffic: () => ({
      legsOf: async () => ['8:0', '8:16'],
      writesInFlight: async (number) => (number === '8:0' ? leg.inFlight : 0),
      writesEnded: async (number) => (number === '8:0' ? leg.ended : 0),
    }),
    replyWork: (_seq, _port, isWork, region = 0) => void replies.push([isWork, region]),
    whenServed: (run) => run(),
  });
  drain.observe({ type: RequestType.IN_SYNC, region: () => WRITTEN } as unknown as FrameView);
  const offer = (region: number): ReplyKind => {
    const effects = new Effects();
    effects.pair(1, region);
    drain.offers(1, 0, effects);
    return effects.reply;
  };
  const repliesBecome = (...wanted: number[][]) => vi.waitFor(() => expect(replies).toEqual(wanted), 10_000);
  return { leg, offer, repliesBecome };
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

it('does not wait for ever for a leg that others write too', async () => {
  const { leg, offer, repliesBecome } = setUp();
  const others = setInterval(() => leg.ended++, 5);
  offer(WRITTEN);
  await repliesBecome([1, WRITTEN]).finally(() => clearInterval(others));
});
