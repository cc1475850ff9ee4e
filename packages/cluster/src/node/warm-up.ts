import { imageBytes, type LogMemory, type LogParameters, parseConstructor } from '@dmlog/log';
import { freshControl } from '@dmlog/log/internal';
import { DecodeCode, encodeRequestInto, FrameView, RequestType } from '@dmlog/protocol';
import { ClusterEffects } from '../cluster-effects.js';
import { type GroupMember, JoinReason, LeaveReason, RING_SEQ_STEP } from '../group/contract.js';
import { KeptReplica, keptReplicaBytes } from '../kept/kept-replica.js';
import { ClusteredLog } from './clustered-log.js';
import { Replica } from './replica.js';

const REGIONS = 64;
const REGION_SECTORS = 8;
const BLOCK_BYTES = 512;
const NODES = [1, 2];
/** Limit on the messages delivered for one step. Delivery ends by itself, so reaching the limit is a bug. */
const EVENTS_MAX = 10_000;
/**
 * How often each daemon is restarted. Code is interpreted at first; some more rounds make it faster, at a
 * millisecond each.
 */
const ROUNDS = 6;
const TICK_MS = 1000;

type Request = readonly [type: RequestType, ...words: number[]];

/**
 * Runs the code of joins and restarts once before it is needed. The first run takes twenty times as long as
 * later ones, and requests would wait for it at a hand-over. Runs a small log on two mock nodes, in memory,
 * for some 100 ms. Returns whether all went as it should, for tests.
 */
export function warmUpCluster(kind: 'core' | 'disk'): boolean {
  const cluster = new MockCluster(kind);
  const daemons = NODES.map((nodeId) => {
    const daemon = cluster.start(nodeId, null);
    cluster.send(daemon, [RequestType.RESUME]);
    return daemon;
  });
  for (let round = 0; round < ROUNDS; round++) {
    for (const [index, daemon] of daemons.entries()) {
      const region = (round * NODES.length + index) % REGIONS;
      cluster.write(daemon, region);
      cluster.leave(daemon);
      const next = cluster.start(daemon.self.nodeId, daemon);
      cluster.tick(next);
      cluster.write(next, region);
      daemons[index] = next;
    }
  }
  return daemons.every(({ replica }) => replica.operational && replica.mirror === 'live');
}

/** One daemon. */
interface MockDaemon {
  readonly self: GroupMember;
  readonly shared: LogMemory;
  readonly table: LogMemory;
  readonly replica: Replica;
  readonly log: ClusteredLog;
}

/** Two nodes, a group that orders their messages, and a device that answers at once. */
class MockCluster {
  readonly #parameters: LogParameters;
  readonly #image: Uint8Array;
  readonly #members: MockDaemon[] = [];
  readonly #effects = new ClusterEffects();
  readonly #frame = new Uint8Array(1024);
  readonly #view = new FrameView(this.#frame);
  #seq = 0;
  #pid = 0;
  #nowMs = 0;

  constructor(kind: 'core' | 'disk') {
    const device = kind === 'disk' ? ' 0:0' : '';
    this.#parameters = parseConstructor(
      `${REGIONS * REGION_SECTORS} clustered-${kind}${device} ${REGION_SECTORS} nosync`,
      { clustered: true },
    );
    this.#image = new Uint8Array(imageBytes(REGIONS, BLOCK_BYTES));
  }

  /** The next daemon of the node. It finds what `former` left. */
  start(nodeId: number, former: MockDaemon | null): MockDaemon {
    const memory = (bytes: number) => ({ control: freshControl(), body: new Uint8Array(bytes) });
    const shared = former?.shared ?? memory(keptReplicaBytes(REGIONS));
    const table = former?.table ?? memory(0);
    const kept = former === null ? KeptReplica.fresh(shared, REGIONS) : KeptReplica.found(shared, REGIONS);
    if (typeof kept === 'string') throw new Error(kept);
    const replica = new Replica({
      parameters: this.#parameters,
      bootId: String(nodeId).padStart(32, '0'),
      lazyClear: { milliseconds: 0, regionsMax: 1 },
      blockBytes: BLOCK_BYTES,
      deviceNumber: this.#parameters.device,
      kept,
    });
    const log = new ClusteredLog(replica, false, former === null ? table : null);
    if (former !== null) log.restore(table);
    return { self: { nodeId, pid: ++this.#pid }, shared, table, replica, log };
  }

  /** Sends the requests of a kernel that writes one region, and those of an idle mirror. */
  write(daemon: MockDaemon, region: number): void {
    const requests: Request[] = [
      [RequestType.IN_SYNC, region],
      [RequestType.MARK_REGION, region],
      [RequestType.FLUSH],
      [RequestType.IS_CLEAN, region],
      [RequestType.GET_SYNC_COUNT],
      [RequestType.GET_RESYNC_WORK],
      [RequestType.IS_REMOTE_RECOVERING, region],
      [RequestType.CLEAR_REGION, region],
      [RequestType.FLUSH],
      [RequestType.STATUS_INFO],
    ];
    for (const request of requests) this.send(daemon, request);
    this.tick(daemon);
    // The region that is marked when the daemon ends.
    this.send(daemon, [RequestType.MARK_REGION, region]);
    this.send(daemon, [RequestType.FLUSH]);
    daemon.log.summary();
  }

  send(daemon: MockDaemon, [type, ...words]: Request): void {
    const data = new Uint8Array(8 * words.length);
    const view = new DataView(data.buffer);
    for (const [i, word] of words.entries()) view.setUint32(8 * i, word, true);
    const request = {
      type,
      version: 3,
      seq: ++this.#seq,
      luid: { low: 1, high: 1 },
      uuid: 'warm-up',
      data,
    };
    const end = encodeRequestInto(this.#frame, 0, request);
    if (this.#view.decode(0, end) !== DecodeCode.OK) throw new Error('the request does not decode');
    this.#step(daemon, (effects) => daemon.log.request(this.#view, 0, effects));
    this.#deliver();
  }

  tick(daemon: MockDaemon): void {
    this.#nowMs += TICK_MS;
    this.#step(daemon, (effects) => daemon.log.tick(this.#nowMs, effects));
    this.#deliver();
  }

  leave(daemon: MockDaemon): void {
    this.#members.splice(this.#members.indexOf(daemon), 1);
    this.#confchg([{ ...daemon.self, reason: LeaveReason.PROCDOWN }], []);
    this.#deliver();
  }

  #join(daemon: MockDaemon): void {
    this.#members.push(daemon);
    daemon.replica.joined(daemon.self, this.#pid);
    this.#confchg([], [{ ...daemon.self, reason: JoinReason.JOIN }]);
    const ring = { nodeId: NODES[0] as number, seq: RING_SEQ_STEP };
    this.#step(daemon, (effects) => daemon.replica.ringChanged(ring, NODES, true, effects));
  }

  #confchg(left: Parameters<Replica['confchg']>[1], joined: Parameters<Replica['confchg']>[2]): void {
    const members = this.#members.map(({ self }) => self).sort((a, b) => a.nodeId - b.nodeId);
    for (const one of this.#members)
      this.#step(one, (effects) => one.replica.confchg(members, left, joined, effects));
  }

  /** Delivers messages until there are none. */
  #deliver(): void {
    for (let events = 0; events < EVENTS_MAX; ) {
      const messages = this.#members.flatMap((sender) =>
        sender.replica.takeOutbox().map((bytes) => ({ sender: sender.self, bytes })),
      );
      if (messages.length === 0) return;
      for (const { sender, bytes } of messages) {
        events++;
        for (const one of this.#members)
          this.#step(one, (effects) => one.replica.deliver(sender, bytes, effects));
      }
    }
    throw new Error('the warm-up does not end');
  }

  #step(daemon: MockDaemon, run: (effects: ClusterEffects) => void): void {
    const effects = this.#effects;
    effects.reset();
    run(effects);
    const { replica } = daemon;
    replica.keep();
    const { join, readImage, write, flushLegs } = effects;
    if (join) this.#join(daemon);
    if (readImage) this.#step(daemon, (next) => replica.imageRead(this.#image.slice(), 0, next));
    if (write) {
      this.#write(replica);
      this.#step(daemon, (next) => replica.written(0, next));
    }
    if (flushLegs) this.#step(daemon, (next) => replica.legsFlushed(true, next));
  }

  #write({ image }: Replica): void {
    const buffer = image?.buffer;
    if (buffer == null) return;
    for (let i = 0; i < buffer.runCount; i++) {
      const [from, length] = buffer.runs.slice(2 * i, 2 * i + 2) as [number, number];
      this.#image.set(buffer.image.subarray(from, from + length), from);
    }
  }
}
