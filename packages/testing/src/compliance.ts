/** What every dirty log must do, whatever its type. */

import assert from 'node:assert/strict';
import type { MakeLog } from '@dmlog/daemon';
import { ReplyKind } from '@dmlog/log';
import { Errno, RequestType as R, requestTypeName } from '@dmlog/protocol';
import { type LogHost, MemoryLogHost } from './log-host.js';

/** One check of a log type. */
export interface ComplianceCheck {
  /** What the log must do. */
  readonly name: string;
  /** Makes a log and checks it. Rejects with an `AssertionError` if the log fails. */
  readonly run: () => Promise<void>;
}

/**
 * The checks that `core` and `disk` pass, for a type of your own. A type that delays its clears must be made
 * without that delay.
 *
 * @param typeName what the log finds in `parameters.typeName`.
 */
export function complianceChecks(makeLog: MakeLog, typeName = 'tested'): ComplianceCheck[] {
  return checksOf(typeName, (text, reconnected) => new MemoryLogHost(makeLog, text, reconnected));
}

/** @param type the words of the table before the region size. */
export function checksOf(
  type: string,
  open: (text: string, reconnected: boolean) => LogHost,
): ComplianceCheck[] {
  return CHECKS.map(([name, start, check]) => ({
    name,
    run: async () => {
      const text = `${REGIONS * REGION_SECTORS} ${type} ${REGION_SECTORS}${start.isNosync ? ' nosync' : ''}`;
      const host = open(text, start.reconnected === true);
      if (start.isResumed) await succeeds(host, R.RESUME);
      await check(host);
      if (host.log.state === 'live') host.log.checkInvariants();
    },
  }));
}

const REGIONS = 16;
const REGION_SECTORS = 1024;

/** The log that a check begins with. */
interface Start {
  readonly isNosync: boolean;
  readonly isResumed: boolean;
  readonly reconnected?: boolean;
}
const LOADED: Start = { isNosync: false, isResumed: false };
const LOADED_NOSYNC: Start = { isNosync: true, isResumed: false };
const OUT_OF_SYNC: Start = { isNosync: false, isResumed: true };
const IN_SYNC: Start = { isNosync: true, isResumed: true };

type Check = readonly [name: string, start: Start, check: (host: LogHost) => void | Promise<void>];
/** A request's type and its data. */
type Request = readonly [type: R, ...values: number[]];

const KIND_NAMES = new Map(Object.entries(ReplyKind).map(([name, kind]) => [kind as number, name]));
const textOf = ([type, ...values]: Request): string => [requestTypeName(type), ...values].join(' ');

/** The log's answer as text: `ACK`, `VALUE 1`, `PAIR 1 7`, `ERROR 22`. */
function answerTo(host: LogHost, request: Request): string {
  const { kind, errno, first, second } = host.ask(...request);
  if (kind === ReplyKind.VALUE) return `VALUE ${first}`;
  // The kernel ignores the region of "no work".
  if (kind === ReplyKind.PAIR)
    return request[0] === R.GET_RESYNC_WORK && first === 0 ? NO_WORK : `PAIR ${first} ${second}`;
  return kind === ReplyKind.ERROR ? `ERROR ${errno}` : `${KIND_NAMES.get(kind)}`;
}
const NO_WORK = 'no work';
const INVALID = `ERROR ${Errno.EINVAL}`;

/** Asserts that the answer is one of these. */
function answers(host: LogHost, request: Request, ...expected: string[]): void {
  const answer = answerTo(host, request);
  assert(
    expected.includes(answer),
    `${textOf(request)} was answered with "${answer}", not with "${expected.join('" or "')}"`,
  );
}

const acks = (host: LogHost, ...request: Request): void => answers(host, request, 'ACK');

/** For a request that may be answered later. */
async function succeeds(host: LogHost, ...request: Request): Promise<void> {
  const { errno } = await host.later(...request);
  assert(
    errno === 0,
    `${textOf(request)} ${errno === null ? 'was not answered' : `failed with errno ${errno}`}`,
  );
}

async function suspend(host: LogHost): Promise<void> {
  acks(host, R.PRESUSPEND);
  await succeeds(host, R.POSTSUSPEND);
}

const forEachType = (types: readonly R[], make: (type: R, name: string) => Check): Check[] =>
  types.map((type) => make(type, requestTypeName(type)));

const BEFORE_RESUME: readonly Check[] = [
  [
    'answers GET_REGION_SIZE in sectors, before RESUME',
    LOADED,
    (host) => answers(host, [R.GET_REGION_SIZE], `VALUE ${REGION_SECTORS}`),
  ],
  ['answers GET_SYNC_COUNT before RESUME', LOADED, (host) => answers(host, [R.GET_SYNC_COUNT], 'VALUE 0')],
  [
    'counts all regions as in sync after RESUME under nosync, and never some before',
    LOADED_NOSYNC,
    async (host) => {
      answers(host, [R.GET_SYNC_COUNT], 'VALUE 0', 'VALUE 16');
      await succeeds(host, R.RESUME);
      answers(host, [R.GET_SYNC_COUNT], 'VALUE 16');
    },
  ],
  ...forEachType(
    [R.IN_SYNC, R.IS_CLEAN, R.MARK_REGION, R.CLEAR_REGION, R.IS_REMOTE_RECOVERING],
    (type, name) => [
      `does not know regions before RESUME: ${name}`,
      LOADED,
      (host) => answers(host, [type, 3], 'UNKNOWN'),
    ],
  ),
  [
    'counts no range of regions before RESUME',
    LOADED_NOSYNC,
    ({ log }) => assert.deepEqual(log.countRegions(0, 16), { inSync: 0, clean: 0 }),
  ],
];

const RESYNC: readonly Check[] = [
  [
    'hands out each region for resync once, in order, and then no more',
    OUT_OF_SYNC,
    async (host) => {
      for (let region = 0; region < REGIONS; region++) {
        answers(host, [R.GET_RESYNC_WORK], `PAIR 1 ${region}`);
        answers(host, [R.IN_SYNC, region], 'VALUE 0');
        acks(host, R.SET_REGION_SYNC, region, 1);
        answers(host, [R.IN_SYNC, region], 'VALUE 1');
        answers(host, [R.GET_SYNC_COUNT], `VALUE ${region + 1}`);
        acks(host, R.CLEAR_REGION, region);
        await succeeds(host, R.FLUSH);
        host.log.checkInvariants();
      }
      answers(host, [R.GET_RESYNC_WORK], NO_WORK);
    },
  ],
  [
    'hands out the same region when the kernel repeats GET_RESYNC_WORK',
    OUT_OF_SYNC,
    (host) => {
      answers(host, [R.GET_RESYNC_WORK], 'PAIR 1 0');
      answers(host, [R.GET_RESYNC_WORK], 'PAIR 1 0');
    },
  ],
  [
    'hands out no region after a write has failed, but repeats the one under way',
    OUT_OF_SYNC,
    (host) => {
      answers(host, [R.GET_RESYNC_WORK], 'PAIR 1 0');
      acks(host, R.SET_REGION_SYNC, 7, 0);
      answers(host, [R.GET_RESYNC_WORK], 'PAIR 1 0');
      acks(host, R.SET_REGION_SYNC, 0, 1);
      answers(host, [R.GET_RESYNC_WORK], NO_WORK);
    },
  ],
  [
    'hands out no region after a copy has failed, until RESUME',
    OUT_OF_SYNC,
    async (host) => {
      answers(host, [R.GET_RESYNC_WORK], 'PAIR 1 0');
      acks(host, R.SET_REGION_SYNC, 0, 0);
      answers(host, [R.GET_RESYNC_WORK], NO_WORK);
      await suspend(host);
      await succeeds(host, R.RESUME);
      answers(host, [R.GET_RESYNC_WORK], 'PAIR 1 0');
    },
  ],
  [
    'hints one less than the region count while work remains, then the count',
    OUT_OF_SYNC,
    (host) => {
      answers(host, [R.IS_REMOTE_RECOVERING, 5], 'PAIR 0 15');
      for (let region = 0; region < REGIONS; region++) acks(host, R.SET_REGION_SYNC, region, 1);
      answers(host, [R.IS_REMOTE_RECOVERING, 5], 'PAIR 0 16');
    },
  ],
  [
    'begins with everything in sync under nosync',
    IN_SYNC,
    (host) => {
      answers(host, [R.GET_SYNC_COUNT], 'VALUE 16');
      answers(host, [R.IN_SYNC, 15], 'VALUE 1');
      answers(host, [R.IS_CLEAN, 15], 'VALUE 1');
      answers(host, [R.GET_RESYNC_WORK], NO_WORK);
    },
  ],
];

const MARKS: readonly Check[] = [
  [
    'turns a region dirty by MARK and clean again by CLEAR',
    IN_SYNC,
    async (host) => {
      acks(host, R.MARK_REGION, 3, 4);
      await succeeds(host, R.FLUSH);
      answers(host, [R.IS_CLEAN, 3], 'VALUE 0');
      answers(host, [R.IN_SYNC, 3], 'VALUE 1');
      acks(host, R.CLEAR_REGION, 3);
      await succeeds(host, R.FLUSH);
      answers(host, [R.IS_CLEAN, 3], 'VALUE 1');
      answers(host, [R.IS_CLEAN, 4], 'VALUE 0');
    },
  ],
  [
    'marks the regions that come with FLUSH (integrated_flush)',
    IN_SYNC,
    async (host) => {
      await succeeds(host, R.FLUSH, 7, 8);
      answers(host, [R.IS_CLEAN, 7], 'VALUE 0');
      answers(host, [R.IS_CLEAN, 8], 'VALUE 0');
    },
  ],
  [
    'gives a repeated MARK, CLEAR and SET_REGION_SYNC the effect of one',
    IN_SYNC,
    async (host) => {
      for (const type of [R.MARK_REGION, R.CLEAR_REGION]) {
        acks(host, type, 3);
        acks(host, type, 3);
        await succeeds(host, R.FLUSH);
      }
      answers(host, [R.IS_CLEAN, 3], 'VALUE 1');
      for (const isInSync of [0, 1]) {
        acks(host, R.SET_REGION_SYNC, 3, isInSync);
        acks(host, R.SET_REGION_SYNC, 3, isInSync);
        answers(host, [R.GET_SYNC_COUNT], `VALUE ${15 + isInSync}`);
      }
    },
  ],
  [
    'never calls a region clean that is not in sync',
    OUT_OF_SYNC,
    async (host) => {
      acks(host, R.CLEAR_REGION, 3);
      await succeeds(host, R.FLUSH);
      answers(host, [R.IS_CLEAN, 3], 'VALUE 0');
      acks(host, R.SET_REGION_SYNC, 3, 1);
      acks(host, R.CLEAR_REGION, 3);
      await succeeds(host, R.FLUSH);
      acks(host, R.SET_REGION_SYNC, 3, 0);
      answers(host, [R.IS_CLEAN, 3], 'VALUE 0');
    },
  ],
  [
    'counts ranges of regions as it says they are',
    IN_SYNC,
    (host) => {
      assert.deepEqual(host.log.countRegions(3, 7), { inSync: 4, clean: 4 });
      acks(host, R.MARK_REGION, 5);
      acks(host, R.SET_REGION_SYNC, 9, 0);
      assert.deepEqual(host.log.countRegions(0, 16), { inSync: 15, clean: 14 });
      assert.deepEqual(host.log.countRegions(5, 6), { inSync: 1, clean: 0 });
      assert.deepEqual(host.log.countRegions(9, 10), { inSync: 0, clean: 0 });
      assert.deepEqual(host.log.countRegions(10, 16), { inSync: 6, clean: 6 });
    },
  ],
];

const LIFE_CYCLE: readonly Check[] = [
  [
    'is unchanged by the RESUME of a reconnect',
    OUT_OF_SYNC,
    async (host) => {
      answers(host, [R.GET_RESYNC_WORK], 'PAIR 1 0');
      acks(host, R.SET_REGION_SYNC, 0, 1);
      answers(host, [R.GET_RESYNC_WORK], 'PAIR 1 1');
      await succeeds(host, R.RESUME);
      answers(host, [R.GET_RESYNC_WORK], 'PAIR 1 1');
      answers(host, [R.GET_SYNC_COUNT], 'VALUE 1');
    },
  ],
  [
    'keeps its state through suspend and resume',
    IN_SYNC,
    async (host) => {
      acks(host, R.SET_REGION_SYNC, 2, 0);
      await suspend(host);
      await succeeds(host, R.RESUME);
      answers(host, [R.GET_SYNC_COUNT], 'VALUE 15');
      answers(host, [R.GET_RESYNC_WORK], 'PAIR 1 2');
    },
  ],
  ...forEachType([R.GET_RESYNC_WORK, R.MARK_REGION, R.FLUSH], (type, name) => [
    `suspended, has missed a RESUME when it is asked ${name}`,
    IN_SYNC,
    async (host) => {
      acks(host, R.MARK_REGION, 2);
      await suspend(host);
      const request: Request = type === R.GET_RESYNC_WORK ? [type] : [type, 1];
      answers(host, request, 'UNKNOWN');
      // The clears of the last writes come after POSTSUSPEND, and are no such sign.
      acks(host, R.CLEAR_REGION, 2);
      await succeeds(host, R.FLUSH);
      await succeeds(host, R.RESUME);
      answers(host, request, 'ACK', 'LATER', NO_WORK);
    },
  ]),
  [
    'keeps its state through a restart of the daemon (the factory passes `home` on)',
    IN_SYNC,
    async (host) => {
      await succeeds(host, R.FLUSH, 3);
      acks(host, R.SET_REGION_SYNC, 9, 0);
      assert.equal(host.restart(), null);
      answers(host, [R.IS_CLEAN, 3], 'VALUE 0');
      answers(host, [R.IN_SYNC, 9], 'VALUE 0');
      answers(host, [R.GET_SYNC_COUNT], 'VALUE 15');
    },
  ],
  [
    'calls nothing in sync when its state was lost, even under nosync (the factory passes `reconnected` on)',
    { ...IN_SYNC, reconnected: true },
    (host) => {
      answers(host, [R.GET_SYNC_COUNT], 'VALUE 0');
      answers(host, [R.IN_SYNC, 3], 'VALUE 0');
    },
  ],
  [
    'is unknown after DTR',
    OUT_OF_SYNC,
    (host) => {
      acks(host, R.DTR);
      answers(host, [R.IN_SYNC, 0], 'UNKNOWN');
    },
  ],
];

const OUT_OF_RANGE: readonly Check[] = [
  ...forEachType(
    [R.MARK_REGION, R.CLEAR_REGION, R.IS_CLEAN, R.IS_REMOTE_RECOVERING, R.FLUSH],
    (type, name) => [
      `refuses regions out of range: ${name}`,
      IN_SYNC,
      (host) => {
        answers(host, [type, 16], INVALID);
        answers(host, [type, 2 ** 40], INVALID);
        answers(host, [R.GET_SYNC_COUNT], 'VALUE 16');
      },
    ],
  ),
  [
    'refuses regions out of range: SET_REGION_SYNC',
    IN_SYNC,
    (host) => answers(host, [R.SET_REGION_SYNC, 16, 0], INVALID),
  ],
  [
    'refuses regions out of range: IN_SYNC by silence, as an error would be taken for an answer',
    IN_SYNC,
    (host) => answers(host, [R.IN_SYNC, 16], 'SILENT'),
  ],
  [
    'marks no region of a list when one is out of range',
    IN_SYNC,
    (host) => {
      answers(host, [R.MARK_REGION, 3, 16], INVALID);
      answers(host, [R.IS_CLEAN, 3], 'VALUE 1');
    },
  ],
];

const CHECKS: readonly Check[] = [...BEFORE_RESUME, ...RESYNC, ...MARKS, ...LIFE_CYCLE, ...OUT_OF_RANGE];
