import { imageBytes, type LogMemory, parseConstructor, ReplyKind, writeHeader } from '@dmlog/log';
import { freshControl, type ImageSubject } from '@dmlog/log/internal';
import { Errno, RequestType } from '@dmlog/protocol';
import type { Entry } from '../src/agreed/entries.js';
import { ClusterEffects } from '../src/cluster-effects.js';
import { TAME_NETWORK } from '../src/group/chances.js';
import type { SimulatedMember } from '../src/group/member.js';
import { SimulatedNetwork } from '../src/group/network.js';
import type { ImageWriter } from '../src/image/image-writer.js';
import { type KeptReplica, keptReplicaBytes } from '../src/kept/kept-replica.js';
import type { ClusteredLog } from '../src/node/clustered-log.js';
import { Replica } from '../src/node/replica.js';
import { randomFrom } from './group-random.js';
import { Wire } from './kernel-model.js';

export const REGIONS = 8;
const REGION_SECTORS = 8;
const BLOCK_BYTES = 512;

function newImage(kind: 'core' | 'disk'): Uint8Array | null {
  if (kind === 'core') return null;
  const image = new Uint8Array(imageBytes(REGIONS, BLOCK_BYTES));
  writeHeader(image, REGIONS);
  return image;
}

/** Thrown into a step: the process ends there. */
export class Death extends Error {}

export interface LoneDaemonOptions {
  /** What outlives the process. Default: nothing does. */
  readonly kept?: KeptReplica;
  /** The daemon that died on this node: its network, and its disk. */
  readonly before?: LoneDaemon;
  /** The nodes of its cluster; on the others no daemon runs. Default: 1. */
  readonly nodes?: readonly number[];
  /** The daemon of node 1, where this one is another node's. */
  readonly beside?: LoneDaemon;
  /** Default: 2 beside another daemon, else 1. */
  readonly nodeId?: number;
  /** It has the log device of the daemon beside it. */
  readonly sharesImage?: boolean;
  /** Length of its mirror. Default: {@link REGIONS}. */
  readonly regions?: number;
  /** Its disk log is on the legs. */
  readonly labelled?: boolean;
}

/** Memory for the replica of such a daemon. */
export function freshMemory(): LogMemory {
  return { control: freshControl(), body: new Uint8Array(keptReplicaBytes(REGIONS)) };
}

/** One daemon, alone in its group, whose devices do everything at once. */
export class LoneDaemon {
  readonly replica: Replica;
  /** It has died in the middle of a step, and does nothing more. */
  dead = false;
  /** What the last GET_RESYNC_WORK was answered. */
  work: readonly [number, number] = [0, 0];
  readonly #network: SimulatedNetwork;
  readonly #nonce: number;
  readonly #nodeId: number;
  readonly #effects = new ClusterEffects();
  readonly #wire = new Wire();
  readonly #answers = new Map<number, number>();
  readonly image: Uint8Array | null;
  /** The mirror that its table has. Null: unknown. */
  subject: ImageSubject | null = null;
  /** The group lets nobody in; {@link join} does. */
  holdsJoins = false;
  /** It gets no further message of this ring. */
  isDeaf = false;
  /** Writes to the image fail. */
  failsWrites = false;
  /** The image cannot be read. */
  failsReads = false;
  /** Reads of the image do not end. */
  holdsReads = false;
  /** Writes to the image do not end. */
  holdsWrites = false;
  /** Flushes of the legs do not end. */
  holdsFlushes = false;
  /** How flushes of the legs end. */
  flushes: 'well' | 'refused by a leg' | 'without the legs' = 'well';
  /** Called when the group was joined, before anything is heard of it. */
  onJoined: () => void = () => {};
  /** Called once when a ring was announced, before anything else is heard of it. */
  onRing: (() => void) | null = null;
  /** Called when a flush of the legs has ended, and what follows from that is on its way. */
  onFlushed: () => void = () => {};
  /** Called once when it takes part again, after the step in which that began. */
  onActive: (() => void) | null = null;
  readonly #held: (() => void)[] = [];
  #group: SimulatedMember | null = null;

  constructor(kind: 'core' | 'disk' = 'core', options: LoneDaemonOptions = {}) {
    const { kept, before, beside, nodes = [1], regions = REGIONS } = options;
    const device = kind === 'disk' ? ' 7:0' : '';
    this.#nodeId = options.nodeId ?? (beside === undefined ? 1 : 2);
    const known = before ?? beside;
    this.#network =
      known === undefined
        ? new SimulatedNetwork({ nodes, random: randomFrom(1), chances: TAME_NETWORK })
        : known.#network;
    this.#nonce = before === undefined ? 1 : before.#nonce + 1;
    if (before !== undefined) void before.#group?.close();
    this.image = (options.sharesImage === true ? known : before)?.image ?? newImage(kind);
    this.replica = new Replica({
      parameters: parseConstructor(
        `${regions * REGION_SECTORS} clustered-${kind}${device} ${REGION_SECTORS}${options.labelled ? ' labelled' : ''}`,
        {
          clustered: true,
        },
      ),
      bootId: String(this.#nodeId).padStart(32, '0'),
      lazyClear: { milliseconds: 0, regionsMax: 8 },
      blockBytes: BLOCK_BYTES,
      deviceNumber: kind === 'disk' ? '7:0' : null,
      ...(kept === undefined ? {} : { kept }),
    });
  }

  /** Asks and waits for the answer: 0 or a positive errno. */
  ask(log: ClusteredLog, type: keyof typeof RequestType, ...words: number[]): number {
    const answer = this.send(log, type, ...words)();
    this.#answers.clear();
    if (answer === undefined) throw new Error(`${type} is not answered`);
    return answer;
  }

  /** Asks; returns how it is answered so far. */
  send(log: ClusteredLog, type: keyof typeof RequestType, ...words: number[]): () => number | undefined {
    const view = this.#wire.request('LVM-test', 1, { type: RequestType[type], words });
    const { seq } = this.#wire;
    this.#step((effects) => {
      log.request(view, 0, effects);
      if (effects.reply === ReplyKind.PAIR) this.work = [effects.first, effects.second];
      if (effects.reply === ReplyKind.UNKNOWN) this.#answers.set(seq, Errno.ESRCH);
      else if (effects.reply !== ReplyKind.LATER && effects.reply !== ReplyKind.SILENT)
        this.#answers.set(seq, effects.reply === ReplyKind.ERROR ? effects.errno : 0);
    });
    this.#network.run(10_000);
    return () => this.#answers.get(seq);
  }

  /** What its kernel is told of the region; null: nothing. */
  isInSync(log: ClusteredLog, region: number): number | null {
    const view = this.#wire.request('LVM-test', 1, { type: RequestType.IN_SYNC, words: [region] });
    let said: number | null = null;
    this.#step((effects) => {
      log.request(view, 0, effects);
      if (effects.reply === ReplyKind.VALUE) said = effects.first;
    });
    return said;
  }

  /** The engine of its group is gone. */
  loseGroup(): void {
    void this.#group?.close();
    this.#step((effects) => this.replica.lostGroup(effects, 'planted'));
  }

  /** All I/O of the devices ends from now on, what was held back first. */
  release(): void {
    this.holdsReads = false;
    this.holdsWrites = false;
    this.holdsFlushes = false;
    for (const end of this.#held.splice(0)) end();
  }

  /** Its process ends. */
  kill(): void {
    this.dead = true;
    if (this.#group !== null) this.#network.killMember(this.#group);
    this.#network.run(10_000);
  }

  /** Its machine dies, and so do those of the `others`. */
  crash(...others: readonly LoneDaemon[]): void {
    for (const daemon of [this, ...others]) {
      daemon.dead = true;
      this.#network.crashNode(daemon.#nodeId);
    }
    this.#network.run(10_000);
  }

  /** Its node hears these only. */
  hears(nodes: readonly number[]): void {
    this.#network.partition([[1, ...nodes]]);
    this.#network.run(10_000);
  }

  tick(log: ClusteredLog, nowMs: number): void {
    this.#step((effects) => log.tick(nowMs, effects));
    this.#network.run(10_000);
  }

  /** It leaves the log's group, as when no table of the log is left. */
  abandon(): void {
    this.#step((effects) => this.replica.abandon(effects));
    this.#network.run(10_000);
  }

  get needReload(): number[] {
    return [...(this.replica.state?.needReload ?? [-1])];
  }

  /** Puts changes in order as this node's, and lets everything settle. */
  submit(entries: readonly Entry[]): void {
    this.replica.member?.submit(entries);
    this.#step(() => {});
    this.#network.run(10_000);
  }

  #step(event: (effects: ClusterEffects) => void): void {
    const effects = this.#effects;
    if (this.dead) return;
    effects.reset();
    try {
      event(effects);
      this.replica.keep();
    } catch (error) {
      if (!(error instanceof Death)) throw error;
      this.dead = true;
      return;
    }
    const { late } = effects;
    for (const { seq, first, second } of effects.pairs) {
      this.work = [first, second];
      this.#answers.set(seq, 0);
    }
    for (let i = 0; i < late.count; i++) this.#answers.set(late.seq[i] as number, late.errno[i] as number);
    late.count = 0;
    const { join, leave, flushLegs, readImage, write } = effects;
    if (leave) void this.#group?.close();
    if (join && !this.holdsJoins) this.#join();
    if (readImage) {
      const image = (this.image as Uint8Array).slice();
      const errno = this.failsReads ? Errno.EIO : 0;
      const end = (): void => this.#step((e) => this.replica.imageRead(image, errno, e, this.subject));
      if (this.holdsReads) this.#held.push(end);
      else end();
    }
    if (write && this.holdsWrites) this.#held.push(() => this.#write());
    else if (write) this.#write();
    const flushed = () => {
      const { flushes } = this;
      const mayHaveLost = flushes === 'refused by a leg';
      this.#step((e) => this.replica.legsFlushed(flushes === 'well', e, mayHaveLost));
      this.onFlushed();
    };
    if (flushLegs && this.holdsFlushes) this.#held.push(flushed);
    else if (flushLegs) flushed();
    const { onActive } = this;
    if (onActive !== null && this.replica.state !== null) {
      this.onActive = null;
      onActive();
    }
    for (const bytes of this.replica.takeOutbox()) this.#group?.send(bytes);
  }

  join(): void {
    this.#join();
    this.#network.run(10_000);
  }

  #join(): void {
    const { replica } = this;
    this.#group = this.#network.join(this.#nodeId, 'log', {
      confchg: (members, left, joined) => this.#step((e) => replica.confchg(members, left, joined, e)),
      ring: (ring, nodes, quorate) => {
        this.isDeaf = false;
        this.#step((e) => replica.ringChanged(ring, nodes, quorate, e));
        const { onRing } = this;
        this.onRing = null;
        onRing?.();
      },
      deliver: (sender, bytes) => {
        if (!this.isDeaf) this.#step((e) => replica.deliver(sender, bytes, e));
      },
      drain: () => {},
      died: () => {},
    });
    replica.joined(this.#group.self, this.#nonce);
    this.onJoined();
  }

  #write(): void {
    if (this.failsWrites) return this.#step((e) => this.replica.written(5, e));
    const { buffer } = this.replica.image as ImageWriter;
    if (buffer === null) throw new Error('a write without a buffer');
    const { image, runs, runCount } = buffer;
    for (let i = 0; i < runCount; i++) {
      const from = runs[2 * i] as number;
      this.image?.set(image.subarray(from, from + (runs[2 * i + 1] as number)), from);
    }
    this.#step((e) => this.replica.written(0, e));
  }
}
