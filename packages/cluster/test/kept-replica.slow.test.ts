import type { LogMemory } from '@dmlog/log';
import { freshControl, KeptState, SealedBitmap } from '@dmlog/log/internal';
import type { RequestType } from '@dmlog/protocol';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { encodeSnapshot } from '../src/agreed/snapshot.js';
import { ClusterEffects } from '../src/cluster-effects.js';
import { KeptReplica } from '../src/kept/kept-replica.js';
import { StateCopy } from '../src/kept/state-copy.js';
import { ClusteredLog } from '../src/node/clustered-log.js';
import { Death, freshMemory, LoneDaemon, REGIONS } from './lone-daemon.js';

/** What a daemon of a clustered log that died left, and what the next one makes of it. */

type Ask = readonly [type: keyof typeof RequestType, ...words: number[]];
type Kind = 'core' | 'disk';

const KINDS: readonly Kind[] = ['core', 'disk'];
const ALL = Array.from({ length: REGIONS }, (_, region) => region);

const copyOf = ({ control, body }: LogMemory): LogMemory => ({
  control: control.slice(),
  body: body.slice(),
});

/** A node with one table, whose daemons follow each other. */
class Machine {
  readonly kind: Kind;
  memory = freshMemory();
  table: LogMemory = { control: freshControl(), body: new Uint8Array(0) };
  daemon: LoneDaemon;
  log: ClusteredLog;
  #nowMs = 0;

  constructor(kind: Kind) {
    this.kind = kind;
    this.daemon = new LoneDaemon(kind, { kept: KeptReplica.fresh(this.memory, REGIONS) });
    this.log = new ClusteredLog(this.daemon.replica, false, this.table);
  }

  /**
   * The answer; null: there is none. Asked again as by a kernel that is told to, as long as there is no true
   * answer.
   */
  ask([type, ...words]: Ask): number | null {
    for (let again = 0; again < 20; again++) {
      const answer = this.daemon.send(this.log, type, ...words);
      for (let tick = 0; tick < 3 && answer() === undefined; tick++) this.tick();
      if (this.daemon.dead) break;
      if (answer() !== undefined) return answer() as number;
    }
    return null;
  }

  tick(): void {
    this.#nowMs += 100;
    this.daemon.tick(this.log, this.#nowMs);
  }

  /** The next daemon finds all but the record of the table, and the kernel reconnects. */
  restartWithoutTable(): void {
    const kept = KeptReplica.found(this.memory, REGIONS) as KeptReplica;
    this.daemon = new LoneDaemon(this.kind, { before: this.daemon, kept });
    this.table = { control: freshControl(), body: new Uint8Array(0) };
    this.log = new ClusteredLog(this.daemon.replica, true, this.table);
  }

  /** The next daemon goes on with what is in memory; false: that was refused, and the kernel reconnects. */
  restart(): boolean {
    const before = this.daemon;
    const found = KeptReplica.found(this.memory, REGIONS);
    if (typeof found !== 'string') {
      this.daemon = new LoneDaemon(this.kind, { before, kept: found });
      this.log = new ClusteredLog(this.daemon.replica, false, this.table);
      expect(this.log.restore(this.table)).toBeNull();
      return true;
    }
    this.memory = freshMemory();
    this.table = { control: freshControl(), body: new Uint8Array(0) };
    const kept = KeptReplica.fresh(this.memory, REGIONS);
    this.daemon = new LoneDaemon(this.kind, { before, kept });
    this.log = new ClusteredLog(this.daemon.replica, true, this.table);
    return false;
  }

  get inSync(): number[] {
    return ALL.filter((region) => this.daemon.isInSync(this.log, region) === 1);
  }

  get clean(): number[] {
    return ALL.filter((region) => this.daemon.replica.state?.clean.get(region) === true);
  }
}

const story: readonly Ask[] = [
  ['RESUME'],
  ['GET_RESYNC_WORK'],
  ['SET_REGION_SYNC', 0, 1],
  ['CLEAR_REGION', 0],
  ['FLUSH'],
  ['GET_RESYNC_WORK'],
  ['SET_REGION_SYNC', 1, 1],
  ['CLEAR_REGION', 1],
  ['MARK_REGION', 0],
  ['FLUSH'],
  ['GET_RESYNC_WORK'],
  ['CLEAR_REGION', 0],
  ['FLUSH', 1],
  ['SET_REGION_SYNC', 2, 1],
  ['PRESUSPEND'],
  ['CLEAR_REGION', 1],
  ['CLEAR_REGION', 2],
  ['FLUSH'],
  ['POSTSUSPEND'],
  ['RESUME'],
  ['GET_RESYNC_WORK'],
  ['FLUSH', 0],
];

/** In the middle of it: 0 is in sync and clean, 1 in sync and marked, 2 is being recovered. */
const MIDDLE = 13;

interface Found {
  readonly state: string;
  readonly held: readonly number[];
  readonly lazy: readonly number[];
  readonly recovered: readonly number[];
  readonly wasLive: boolean;
  readonly hadStopped: boolean;
  readonly handedOut: number;
}

function foundIn(memory: LogMemory): Found | string {
  const found = KeptReplica.found(memory, REGIONS);
  if (typeof found === 'string') return found;
  const { state, agreedRing } = found.history!;
  return {
    state: Buffer.from(encodeSnapshot({ state, agreedRing, waiting: [], pendingClears: null })).toString(
      'hex',
    ),
    held: ALL.filter((region) => found.held.get(region)),
    lazy: ALL.filter((region) => found.young.get(region) || found.old.get(region)),
    recovered: found.recovered(),
    wasLive: found.wasLive,
    hadStopped: found.hadStopped,
    handedOut: found.handedOut,
  };
}

function played(kind: Kind, requests: readonly Ask[]): Machine {
  const machine = new Machine(kind);
  for (const request of requests) expect([request, machine.ask(request)]).toEqual([request, 0]);
  return machine;
}

/** Changes of kept memory that are left to the process, of which there are some in every step. */
let changesLeft = Number.POSITIVE_INFINITY;

type Method = (this: unknown, ...args: unknown[]) => unknown;

const CHANGES: readonly (readonly [prototype: object, method: string])[] = [
  [SealedBitmap.prototype, 'set'],
  [SealedBitmap.prototype, 'clear'],
  [KeptState.prototype, 'commit'],
  [StateCopy.prototype, 'store'],
];
const originals = CHANGES.map(
  ([prototype, method]) => (prototype as Record<string, Method>)[method] as Method,
);

beforeAll(() => {
  for (const [i, [prototype, method]] of CHANGES.entries()) {
    (prototype as Record<string, Method>)[method] = function (...args) {
      if (changesLeft-- <= 0) throw new Death();
      return (originals[i] as Method).apply(this, args);
    };
  }
});

afterAll(() => {
  for (const [i, [prototype, method]] of CHANGES.entries())
    (prototype as Record<string, Method>)[method] = originals[i] as Method;
});

describe.each(KINDS)('what a daemon of a clustered-%s log leaves', (kind) => {
  it('is, wherever it dies, what the next one goes on with: a request that is asked again has the effect of one', () => {
    const undisturbed = played(kind, story);
    let deaths = 0;
    let refused = 0;
    for (const [at, request] of story.entries()) {
      for (let nth = 0; ; nth++) {
        const machine = played(kind, story.slice(0, at));
        changesLeft = nth;
        machine.ask(request);
        changesLeft = Number.POSITIVE_INFINITY;
        if (!machine.daemon.dead) break;
        deaths++;
        const where = [at, nth];
        if (!machine.restart()) {
          refused++;
          expect([where, machine.inSync]).toEqual([where, []]);
          // The mirror was not in use yet: nothing is lost.
          expect([where, at]).toEqual([where, 0]);
          continue;
        }
        for (const again of story.slice(at))
          expect([where, again, machine.ask(again)]).toEqual([where, again, 0]);
        machine.log.checkInvariants();
        expect([where, machine.inSync, machine.clean]).toEqual([
          where,
          undisturbed.inSync,
          undisturbed.clean,
        ]);
        expect([where, machine.daemon.image]).toEqual([where, undisturbed.daemon.image]);
      }
    }
    expect(deaths).toBeGreaterThan(5 * story.length);
    expect(refused).toBeGreaterThan(0);
  });

  it('keeps what the kernel is writing marked, where the record of its table alone was lost', () => {
    const machine = played(kind, story.slice(0, MIDDLE));
    machine.restartWithoutTable();
    for (const request of [['RESUME'], ['FLUSH']] as const) expect(machine.ask(request)).toBe(0);
    for (let i = 0; i < 20; i++) machine.tick();
    expect(machine.inSync).toContain(1);
    expect(machine.clean).not.toContain(1);
  });
});

describe('what such a daemon leaves', () => {
  it('is refused where it is cut, at whichever byte', () => {
    const { memory } = played('disk', story.slice(0, MIDDLE));
    for (let length = 0; length < memory.body.byteLength; length++) {
      const found = KeptReplica.found(
        { control: memory.control, body: memory.body.subarray(0, length) },
        REGIONS,
      );
      if (found !== 'it is cut') expect([length, found]).toEqual([length, 'it is cut']);
    }
  });

  it('is the same, or refused, whichever byte is flipped', () => {
    const { memory } = played('disk', story.slice(0, MIDDLE));
    const known = foundIn(copyOf(memory)) as Found;
    expect(known).toMatchObject({ held: [1], wasLive: true, handedOut: 2 });
    const wrong: [part: string, at: number][] = [];
    let refused = 0;
    for (const part of ['control', 'body'] as const) {
      for (let at = 0; at < memory[part].byteLength; at++) {
        const torn = copyOf(memory);
        torn[part][at] = (torn[part][at] as number) ^ (1 << (at & 7));
        const found = foundIn(torn);
        if (typeof found === 'string') {
          refused++;
          continue;
        }
        const more = (a: readonly number[], b: readonly number[]) => a.some((region) => !b.includes(region));
        // What the group knows, and what the kernel may be writing: always all of it. What was cleared is
        // given up later or never; what was recovered is recovered once more.
        if (found.state !== known.state || String(found.held) !== String(known.held)) wrong.push([part, at]);
        if (more(found.lazy, known.lazy) || more(found.recovered, known.recovered)) wrong.push([part, at]);
        if (found.handedOut !== known.handedOut) wrong.push([part, at]);
      }
    }
    expect(wrong).toEqual([]);
    // The seal of what is held, its bitmap, the words of the shared state.
    expect(refused).toBeGreaterThan(500);
  });

  it('is found where its log was suspended and has made room for another one', () => {
    const { daemon, memory } = played(
      'disk',
      story.slice(0, story.findIndex(([type]) => type === 'POSTSUSPEND') + 1),
    );
    daemon.replica.abandon(new ClusterEffects());
    daemon.replica.keep();
    expect(KeptReplica.found(memory, REGIONS)).toMatchObject({ history: null, wasLive: false });
  });

  it('tells that the mirror is being suspended from PRESUSPEND on, until it is resumed', () => {
    const at = (end: number) =>
      (foundIn(copyOf(played('disk', story.slice(0, end)).memory)) as Found).hadStopped;
    const pre = story.findIndex(([type]) => type === 'PRESUSPEND');
    expect([at(pre), at(pre + 1)]).toEqual([false, true]);
    const machine = played('disk', story.slice(0, pre + 1));
    expect(machine.restart()).toBe(true);
    expect(foundIn(machine.memory)).toMatchObject({ hadStopped: true });
    for (const request of [['POSTSUSPEND'], ['RESUME']] as const) expect(machine.ask(request)).toBe(0);
    expect(foundIn(machine.memory)).toMatchObject({ hadStopped: false });
  });

  it('is refused where both records are damaged', () => {
    const { memory } = played('disk', story.slice(0, MIDDLE));
    memory.control.fill(0xff, 0, 64);
    expect(KeptReplica.found(memory, REGIONS)).toMatch(/record of its mirror is damaged/);
  });
});
