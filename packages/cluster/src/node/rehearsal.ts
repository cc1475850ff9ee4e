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
/** The steps of the story at most. It ends by itself, so that more is a bug. */
const EVENTS_MAX = 10_000;
/**
 * How often the second life begins. Code is interpreted at first; some more rounds make it faster, at a
 * millisecond each.
 */
const ROUNDS = 6;
const TICK_MS = 1000;

type Ask = readonly [type: RequestType, ...words: number[]];

/**
 * Runs the code of joins and restarts once before it is needed. The first run takes twenty times as long as
 * later ones, and requests would wait for it at a hand-over. Plays a small log on two imaginary nodes, in
 * memory, for some 100 ms. Returns whether all went as it should, for tests.
 */
export function rehearse(kind: 'core' | 'disk'): boolean {
  const stage = new Stage(kind);
  const actors = NODES.map((nodeId) => {
    const actor = stage.actor(nodeId, null);
    stage.play(actor, [RequestType.RESUME]);
    return actor;
  });
  for (let round = 0; round < ROUNDS; round++) {
    for (const [index, actor] of actors.entries()) {
      const region = (round * NODES.length + index) % REGIONS;
      stage.write(actor, region);
      stage.leave(actor);
      const next = stage.actor(actor.self.nodeId, actor);
      stage.tick(next);
      stage.write(next, region);
      actors[index] = next;
    }
  }
  return actors.every(({ replica }) => replica.operational && replica.mirror === 'live');
}

/** One daemon. */
interface Actor {
  readonly self: GroupMember;
  readonly shared: LogMemory;
  readonly table: LogMemory;
  readonly replica: Replica;
  readonly log: ClusteredLog;
}

/** Two nodes, a group that orders their messages, and a device that answers at once. */
class Stage {
  readonly #parameters: LogParameters;
  readonly #image: Uint8Array;
  readonly #in: Actor[] = [];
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
  actor(nodeId: number, former: Actor | null): Actor {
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

  /** The questions of a kernel that writes one region, and those of an idle mirror. */
  write(actor: Actor, region: number): void {
    const asks: Ask[] = [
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
    for (const ask of asks) this.play(actor, ask);
    this.tick(actor);
    // The region that is marked when the daemon ends.
    this.play(actor, [RequestType.MARK_REGION, region]);
    this.play(actor, [RequestType.FLUSH]);
    actor.log.summary();
  }

  play(actor: Actor, [type, ...words]: Ask): void {
    const data = new Uint8Array(8 * words.length);
    const view = new DataView(data.buffer);
    for (const [i, word] of words.entries()) view.setUint32(8 * i, word, true);
    const request = {
      type,
      version: 3,
      seq: ++this.#seq,
      luid: { low: 1, high: 1 },
      uuid: 'rehearsal',
      data,
    };
    const end = encodeRequestInto(this.#frame, 0, request);
    if (this.#view.decode(0, end) !== DecodeCode.OK) throw new Error('the request does not decode');
    this.#step(actor, (effects) => actor.log.request(this.#view, 0, effects));
    this.#deliver();
  }

  tick(actor: Actor): void {
    this.#nowMs += TICK_MS;
    this.#step(actor, (effects) => actor.log.tick(this.#nowMs, effects));
    this.#deliver();
  }

  leave(actor: Actor): void {
    this.#in.splice(this.#in.indexOf(actor), 1);
    this.#tell([{ ...actor.self, reason: LeaveReason.PROCDOWN }], []);
    this.#deliver();
  }

  #join(actor: Actor): void {
    this.#in.push(actor);
    actor.replica.joined(actor.self, this.#pid);
    this.#tell([], [{ ...actor.self, reason: JoinReason.JOIN }]);
    const ring = { nodeId: NODES[0] as number, seq: RING_SEQ_STEP };
    this.#step(actor, (effects) => actor.replica.ringChanged(ring, NODES, true, effects));
  }

  #tell(left: Parameters<Replica['confchg']>[1], joined: Parameters<Replica['confchg']>[2]): void {
    const members = this.#in.map(({ self }) => self).sort((a, b) => a.nodeId - b.nodeId);
    for (const one of this.#in)
      this.#step(one, (effects) => one.replica.confchg(members, left, joined, effects));
  }

  /** Delivers messages until there are none. */
  #deliver(): void {
    for (let events = 0; events < EVENTS_MAX; ) {
      const messages = this.#in.flatMap((sender) =>
        sender.replica.takeOutbox().map((bytes) => ({ sender: sender.self, bytes })),
      );
      if (messages.length === 0) return;
      for (const { sender, bytes } of messages) {
        events++;
        for (const one of this.#in) this.#step(one, (effects) => one.replica.deliver(sender, bytes, effects));
      }
    }
    throw new Error('a rehearsal that does not end');
  }

  #step(actor: Actor, run: (effects: ClusterEffects) => void): void {
    const effects = this.#effects;
    effects.reset();
    run(effects);
    const { replica } = actor;
    replica.keep();
    const { join, readImage, write, flushLegs } = effects;
    if (join) this.#join(actor);
    if (readImage) this.#step(actor, (next) => replica.imageRead(this.#image.slice(), 0, next));
    if (write) {
      this.#write(replica);
      this.#step(actor, (next) => replica.written(0, next));
    }
    if (flushLegs) this.#step(actor, (next) => replica.legsFlushed(true, next));
  }

  #write({ image }: Replica): void {
    const keeper = image?.keeper;
    if (keeper == null) return;
    for (let i = 0; i < keeper.runCount; i++) {
      const [from, length] = keeper.runs.slice(2 * i, 2 * i + 2) as [number, number];
      this.#image.set(keeper.image.subarray(from, from + length), from);
    }
  }
}
