import type { GroupMember } from '@dmlog/cluster';
import {
  decodeChunk,
  decodeMessage,
  decodeSnapshot,
  decodeTarget,
  EntryType,
  encodeEntries,
  encodeMessage,
  encodePositions,
  entry,
  type Message,
  MessageKind,
  NO_POSITIONS,
  stamp,
} from '@dmlog/cluster/internal';
import { describeUnless } from '@dmlog/config/describe-unless';
import { clusterObstacle, type LineClient, waitUntil } from '@dmlog/corosync-lab';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { randomFrom } from '../../../packages/cluster/test/group-random.js';
import { buildDaemon, buildIntruder, ClusterWorld } from '../src/cluster-world.js';
import type { Heard, IntruderMethods } from '../src/intruder-program.js';
import type { Machine } from '../src/machine.js';
import type { Mirror } from '../src/mirror.js';

const describeCluster = describeUnless(clusterObstacle());

type Program = Awaited<ReturnType<typeof buildDaemon>>;
type Intruder = LineClient<IntruderMethods, never>;

const REGIONS = 32;
const LIES = 3;

let programs: Program[] = [];
let world: ClusterWorld | undefined;

beforeAll(async () => {
  programs = await Promise.all([buildDaemon(), buildIntruder()]);
});

afterAll(async () => {
  await world?.destroy();
  for (const program of programs) program.remove();
});

const base64 = (all: Iterable<Uint8Array>): string[] =>
  [...all].map((bytes) => Buffer.from(bytes).toString('base64'));

const bytesOf = ({ text }: Heard): Buffer => Buffer.from(text, 'base64');

const messageOf = (heard: Heard): Message => decodeMessage(bytesOf(heard), heard.sender) as Message;

const ofKind = (heard: readonly Heard[], kind: MessageKind): Heard[] =>
  heard.filter((one) => messageOf(one).kind === kind);

/** Lines of a daemon that say that messages are ignored. */
const complaints = ({ lines }: Machine): string[] => lines.filter((line) => line.includes('it is ignored'));

const count = (machine: Machine, name: string): number =>
  machine.views.get('LVM-life-core')?.counters[name] ?? 0;

/** What another program may say in the group, by the counter that it belongs to. */
function badInput(self: GroupMember, overheard: readonly Heard[], ofAnotherLog: readonly Heard[]) {
  const [marks] = ofKind(overheard, MessageKind.ENTRIES) as [Heard];
  const valid = bytesOf(marks);
  const { ring, payload } = messageOf(marks);
  const header = { ring, nonce: 9, number: 1, position: 0 };
  const draw = randomFrom(5);
  const garbage = Array.from({ length: 40 }, (_, length) =>
    Uint8Array.from({ length: 5 * length }, () => Math.floor(draw() * 256)),
  );
  // As if they were its own: only what is wrong with them keeps them from being read.
  const own = Uint8Array.from(valid);
  stamp(own, ring, 0, self);
  const cut = Array.from(own, (_, length) => own.subarray(0, length));
  const damaged = Array.from(own, (_, at) => {
    const bytes = Uint8Array.from(own);
    bytes[at] = (bytes[at] as number) ^ 0x10;
    return bytes;
  });
  const newer = Uint8Array.from(own);
  new DataView(newer.buffer).setUint16(4, 99, true);
  stamp(newer, ring, 0, self);

  const entries = (...all: Parameters<typeof encodeEntries>[0][number][]) =>
    encodeMessage({ ...header, kind: MessageKind.ENTRIES }, encodeEntries(all), self);
  const short = new Uint8Array(3);
  return {
    unreadable: [
      ...garbage,
      ...cut,
      ...damaged,
      newer,
      // What others have said, once more: hellos, marks, unmarks, positions.
      ...overheard.map(bytesOf),
      ...ofAnotherLog.map(bytesOf),
    ],
    malformed: [
      // Of a larger log: one bad entry spoils the good one before it.
      entries(entry(EntryType.UNMARK, [1]), entry(EntryType.MARK, [REGIONS])),
      entries(entry(EntryType.FOUND_DIRTY, [REGIONS - 1, 2])),
      entries({ type: 200 as EntryType, words: new Uint32Array(1) }),
      encodeMessage({ ...header, kind: MessageKind.ENTRIES }, short, self),
      encodeMessage({ ...header, kind: MessageKind.HELLO }, short, self),
      encodeMessage({ ...header, kind: MessageKind.POSITIONS }, short, self),
    ],
    otherRing: [
      encodeMessage(
        { ...header, ring: { nodeId: 1, seq: ring.seq - 4 }, kind: MessageKind.ENTRIES },
        payload,
        self,
      ),
    ],
    // Well-formed, and of no effect.
    idle: [encodeMessage({ ...header, kind: MessageKind.POSITIONS }, encodePositions(NO_POSITIONS), self)],
  };
}

/** The snapshot that was heard, with a bit of its first bitmap flipped. */
function damagedSnapshot(overheard: readonly Heard[]): Uint8Array {
  const piece = ofKind(overheard, MessageKind.SNAPSHOT).at(-1);
  expect(piece).toBeDefined();
  const { rest } = decodeTarget(messageOf(piece as Heard).payload) as { rest: Uint8Array };
  const { bytes, count: pieces } = decodeChunk(rest) as { bytes: Uint8Array; count: number };
  expect(pieces).toBe(1);
  expect(decodeSnapshot(bytes, REGIONS).state.regionCount).toBe(REGIONS);
  const damaged = Uint8Array.from(bytes);
  const bitmap = Buffer.from(damaged.buffer).indexOf('RBM1');
  damaged[bitmap + 17] = (damaged[bitmap + 17] as number) ^ 1;
  expect(() => decodeSnapshot(damaged, REGIONS)).toThrow('checksum');
  return damaged;
}

describeCluster('another program in the group of a log that is in use', () => {
  it('can say what it wants: it is counted, logged once, and changes nothing', async () => {
    const [daemonProgram, intruderProgram] = programs as [Program, Program];
    const all = await ClusterWorld.start(daemonProgram.path, {
      seed: 5,
      nodes: 3,
      regions: REGIONS,
      kinds: ['core', 'disk'],
      tokenMs: 2000,
      lazyClearMs: 100,
    });
    world = all;
    const { machines, lab } = all;
    const [one, two] = machines as [Machine, Machine, Machine];
    const [mirror, another] = all.mirrors as [Mirror, Mirror];
    for (const machine of [one, two]) {
      machine.startDaemon();
      for (const table of machine.tables) await table.join();
    }
    const view = (machine: Machine) => machine.views.get(mirror.uuid);
    const areAlike = () => view(one)?.hash !== '' && view(one)?.hash === view(two)?.hash;
    const isWhole = () => areAlike() && [one, two].every((machine) => view(machine)?.inSync === REGIONS);
    await all.until('all is in sync', isWhole);

    const write = async (machine: Machine, region: number, to = mirror) => {
      machine.tableOf(to).kernel.write(region);
      await all.until(`region ${region} is written`, () => !to.legs.busy.has(region));
    };
    const intrude = async (node: number, group: Mirror) => {
      const client: Intruder = lab.node(node).client(intruderProgram.path);
      return { client, self: await client.request('join', `dmlog:${group.uuid}`) };
    };

    // What a daemon says of another log, in the same ring.
    const elsewhere = await intrude(3, another);
    await write(one, 3, another);
    const ofAnotherLog = await elsewhere.client.request('heard');
    expect(ofKind(ofAnotherLog, MessageKind.ENTRIES).length).toBeGreaterThan(0);
    await elsewhere.client.kill();

    // On a node without a daemon, and beside one: there it could speak in the daemon's name.
    const intruders = [await intrude(3, mirror), await intrude(2, mirror)];
    for (const { client, self } of intruders) {
      for (let region = 0; region < 8; region++) await write(region % 2 === 0 ? one : two, region);
      const overheard = await client.request('heard');
      const { idle, ...bad } = badInput(self, overheard, ofAnotherLog);
      const counters = Object.keys(bad) as (keyof typeof bad)[];

      // Marked while old words of the same node, which unmark it, are repeated.
      for (const machine of [one, two]) machine.tableOf(mirror).speed = 0;
      const writers = [one, two].map((machine, i) => [machine, i] as const);
      for (const [machine, region] of writers) machine.tableOf(mirror).kernel.write(region);
      const isWriting = ([machine, region]: (typeof writers)[number]) =>
        machine.tableOf(mirror).kernel.issued.includes(region);
      await all.until('writes are on their way', () => writers.every(isWriting));
      const before = [one, two].map((machine) => counters.map((name) => count(machine, name)));
      const members = view(one)?.members;

      await client.request('say', base64([...Object.values(bad).flat(), ...idle]));
      const counted = () =>
        [one, two].map((machine, i) =>
          counters.map((name, at) => count(machine, name) - (before[i]?.[at] ?? 0)),
        );
      const wanted = counters.map((name) => bad[name].length);
      await all.until(
        'all was counted',
        () => JSON.stringify(counted()) === JSON.stringify([wanted, wanted]),
      );
      for (const machine of [one, two]) {
        expect(complaints(machine)).toHaveLength(1);
        expect(view(machine)?.dirty).toEqual(expect.arrayContaining([0, 1]));
        expect(view(machine)).toMatchObject({ inSync: REGIONS, members, operational: true });
        machine.tableOf(mirror).speed = 0.5;
      }
      await all.until('the writes end', () => !mirror.legs.busy.has(0) && !mirror.legs.busy.has(1));
    }

    const [{ client: liar }, { client: neighbour }] = intruders as [
      (typeof intruders)[0],
      (typeof intruders)[0],
    ];
    const restart = async (machine: Machine) => {
      await machine.killDaemon();
      machine.lines.length = 0;
      machine.startDaemon();
    };
    await restart(two);
    await write(two, 9);
    await all.until('the joiner has the state', areAlike);
    expect(complaints(two)).toEqual([]);

    // A snapshot with a wrong checksum, while the member with the true one is silent. The true one comes all
    // the same.
    const [snapshot] = base64([damagedSnapshot(await liar.request('heard'))]) as [string];
    await liar.request('lie', { snapshot, times: LIES });
    const donor = one.daemon?.pid as number;
    process.kill(donor, 'SIGSTOP');
    try {
      await restart(two);
      two.tableOf(mirror).kernel.write(9);
      const areRefused = async () => {
        await two.look();
        return count(two, 'malformed') === LIES;
      };
      const story = () => `${JSON.stringify(view(two))}\n${two.lines.join('\n')}`;
      await waitUntil('the snapshots are refused', areRefused, 60_000, story);
      expect(view(two)?.operational).toBe(false);
    } finally {
      process.kill(donor, 'SIGCONT');
    }
    await write(one, 10);
    await all.until('what waited is written', () => !mirror.legs.busy.has(9));
    await all.until('the joiner has the state', areAlike);
    expect(count(two, 'snapshotsTaken')).toBeGreaterThan(0);
    expect(count(two, 'malformed')).toBe(LIES);
    expect(complaints(two)).toHaveLength(1);

    // That it goes says nothing of the daemon beside it.
    two.tableOf(mirror).kernel.write(11);
    await neighbour.request('leave');
    await liar.request('leave');
    await write(two, 12);
    await all.until('all is in sync again', () => mirror.areEqual && isWhole());
    expect(view(one)).toMatchObject({ members: 2, needReload: [], unclear: 0 });
    all.agreement.finish();
    await Promise.all(intruders.map(({ client }) => client.kill()));
  }, 240_000);
});
