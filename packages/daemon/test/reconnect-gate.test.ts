import { Effects, type LogState, ReplyKind } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { hasLivePermit, ReconnectGate } from '../src/logs/reconnect-gate.js';

/** The gate of the table with the permit `aa`. */
function gateUnder(livePermit: string | null) {
  const log = { state: 'constructed' as LogState };
  let reply = (_errno: number): void => {};
  const answered = new Promise<number>((resolve) => {
    reply = resolve;
  });
  const gate = new ReconnectGate({
    log,
    prepare: async () => {},
    isLive: () => hasLivePermit('aa', { findPermit: async () => livePermit }),
    reply: (_seq, _port, errno) => reply(errno),
    whenServed: (run) => run(),
  });
  /** The gate's answer. Null: the log gets the request. */
  const ask = (type: number, regionCount = 0): ReplyKind | null => {
    const effects = new Effects();
    return gate.takes({ type, seq: 1, regionCount } as FrameView, 0, effects) ? effects.reply : null;
  };
  return { log, ask, answered };
}

function resumedUnder(livePermit: string | null) {
  const gate = gateUnder(livePermit);
  expect(gate.ask(RequestType.RESUME)).toBe(ReplyKind.LATER);
  return gate;
}

it('a kernel that asks for the status reconnects, unless this daemon has seen its RESUME', () => {
  expect(gateUnder('aa').ask(RequestType.GET_SYNC_COUNT)).toBe(ReplyKind.UNKNOWN);
  expect(resumedUnder('aa').ask(RequestType.GET_SYNC_COUNT)).toBeNull();
});

it.each([
  ['is live', 'aa'],
  ['is being removed', null],
])('the log gets the repeated RESUME of a table that %s', async (_, permit) => {
  const { ask, answered } = resumedUnder(permit);
  expect(await answered).toBe(Errno.EAGAIN);
  expect([ask(RequestType.RESUME), ask(RequestType.FLUSH)]).toEqual([null, null]);
});

it('the log of another table does not begin, and acknowledges no mark', async () => {
  const { ask, answered } = resumedUnder('bb');
  expect(await answered).toBe(0);
  expect([ask(RequestType.CLEAR_REGION, 1), ask(RequestType.FLUSH)]).toEqual([ReplyKind.ACK, ReplyKind.ACK]);
  expect([ask(RequestType.FLUSH, 1), ask(RequestType.MARK_REGION, 1)]).toEqual([null, null]);
});

it('a RESUME is not repeated if the table was resumed and suspended during its check', async () => {
  const { log, answered } = resumedUnder('aa');
  log.state = 'suspended';
  expect(await answered).toBe(0);
});
