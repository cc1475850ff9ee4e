import { DiskLog, Effects, imageBytes, parseConstructor, ReplyKind } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { TableFacts } from '../src/failover/table-facts.js';
import { ReconnectGate } from '../src/logs/reconnect-gate.js';

/** A gate whose kernel has sent RESUME for the table with the permit `aa`, and the answer to that. */
async function resumedUnder(livePermit: string | null) {
  const parameters = parseConstructor('64 disk 7:0 8 labelled permit=aa');
  const image = new Uint8Array(imageBytes(8, 512));
  const disk = new DiskLog({ parameters, deviceNumber: '7:0', blockBytes: 512, image, reconnected: true });
  let reply = (_errno: number): void => {};
  const answered = new Promise<number>((resolve) => {
    reply = resolve;
  });
  const gate = new ReconnectGate({
    ...{ uuid: 'm', disk, facts: new TableFacts(disk), probe: undefined, replyInSync: undefined },
    findPermit: async () => livePermit,
    otherTables: () => [],
    reply: (_seq, _port, errno) => reply(errno),
    whenServed: (run) => run(),
  });
  /** The gate's answer. Null: the log gets the request. */
  const ask = (type: number, regionCount = 0): ReplyKind | null => {
    const effects = new Effects();
    return gate.takes({ type, seq: 1, regionCount } as FrameView, 0, effects) ? effects.reply : null;
  };
  expect(ask(RequestType.RESUME)).toBe(ReplyKind.LATER);
  return { ask, errno: await answered };
}

it.each([
  ['is live', 'aa'],
  ['is being removed', null],
])('the log gets the repeated RESUME of a table that %s', async (_, permit) => {
  const { ask, errno } = await resumedUnder(permit);
  expect([errno, ask(RequestType.RESUME), ask(RequestType.FLUSH)]).toEqual([Errno.EAGAIN, null, null]);
});

it('the log of another table does not begin, and acknowledges no mark', async () => {
  const { ask, errno } = await resumedUnder('bb');
  expect(errno).toBe(0);
  expect([ask(RequestType.CLEAR_REGION, 1), ask(RequestType.FLUSH)]).toEqual([ReplyKind.ACK, ReplyKind.ACK]);
  expect([ask(RequestType.FLUSH, 1), ask(RequestType.MARK_REGION, 1)]).toEqual([null, null]);
});
