import { setTimeout as sleep } from 'node:timers/promises';
import type { DaemonStatus } from '@dmlog/control';
import { expect } from 'vitest';
import { bootCluster, type Cluster, type ClusterNode, disk, type Lab } from '../src/index.js';
import { BLOCK_BYTES, interleaved, lostWrites, type Writer } from './block-writer.js';
import { DATA_AT } from './labelled-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { seededRandom, shuffled } from './seeded.js';
import { SCSI_MODULES, SharedScsi } from './shared-scsi.js';

const NODES = 3;
const LEGS = ['a', 'b'] as const;
type Leg = (typeof LEGS)[number];
const WRITTEN_BYTES = 2 << 20;
/** A busy host must not make a node look dead. */
const TOKEN_MS = 5000;
/** About as long as a halt takes on a busy host. */
const CUT_MS_MAX = 3000;
const CONFIG = '[lazyClear]\nmilliseconds = 300\n[cluster]\nlegGraceSeconds = 1\nfencing = "manual"\n';

/** What happens once a disk is pulled. */
export const EVENTS = ['on all nodes', 'on one node', 'a node dies', 'the power is cut'] as const;
type Event = (typeof EVENTS)[number];

interface Node {
  readonly node: ClusterNode;
  readonly rig: Rig;
  readonly scsi: SharedScsi<Leg>;
}

const shared = (size: string) => disk(size, { shared: true });

/**
 * Three nodes write and fsync one mirror on SCSI disks. In each round a disk is pulled and plugged again. Afterwards
 * both legs must hold every acknowledged write.
 */
export class PulledDiskRounds {
  readonly #isLabelled: boolean;
  readonly #random: () => number;
  readonly #disks = { a: shared('8M'), b: shared('8M'), c: shared('1M'), log: shared('1M') };
  readonly #writers: Writer[] = [];
  #cluster: Cluster | null = null;
  #nodes: Node[] = [];
  #declaration = '';

  constructor(kind: 'bare' | 'labelled', seed: number) {
    this.#isLabelled = kind === 'labelled';
    this.#random = seededRandom(seed);
    // A leg that comes back is known by data that it shares with the other.
    this.#disks.a.randomize(seed);
  }

  async begin(lab: Lab): Promise<void> {
    const modules = ['dm-delay', ...SCSI_MODULES];
    this.#cluster = await bootCluster(lab, {
      machines: NODES,
      tokenMs: TOKEN_MS,
      disks: this.#disks,
      modules,
    });
    this.#nodes = await Promise.all(this.#cluster.nodes.map((node) => this.#setUp(node)));
    const [{ rig, scsi }, ...others] = this.#nodes as [Node, ...Node[]];
    const legs = LEGS.map((leg) => scsi.pathOf(leg)).join(' ');
    await rig.ctl(
      this.#isLabelled
        ? `create m ${legs} --clustered --force --witness /dev/mapper/log`
        : `mirror create m --leg ${legs} --log /dev/mapper/log --region-size 64K --clustered --force --save`,
    );
    await rig.ctl('wait m');
    this.#declaration = (await rig.machine.run('cat /etc/dmlog/mirrors.d/m.toml')).stdout;
    for (const other of others) await this.#up(other);
  }

  async end(): Promise<void> {
    await this.#cluster?.powerCut();
  }

  /** One round. Returns what happened. */
  async next(event: Event): Promise<string> {
    const [leg] = shuffled(this.#random, LEGS) as [Leg];
    const order = shuffled(this.#random, this.#nodes);
    const [chosen] = order as [Node];
    const writers: Writer[] = [];
    for (const { node, rig } of this.#nodes) {
      const share = interleaved(WRITTEN_BYTES / BLOCK_BYTES, NODES, node.id);
      writers.push(await rig.writeShare(this.#writers, share, node.id));
    }
    const fsyncs = await Promise.all(this.#nodes.map(({ rig }) => rig.startFsyncs()));
    const lacking = event === 'on one node' ? [chosen] : order;
    for (const { scsi } of lacking) await scsi.pull(leg);

    const dying = { 'a node dies': [chosen], 'the power is cut': order }[event as string] ?? [];
    const goesOn = (_: unknown, at: number): boolean => !dying.includes(this.#nodes[at] as Node);
    const [alive, checks] = [writers.filter(goesOn), fsyncs.filter(goesOn)];
    if (dying.length > 0) {
      await sleep(this.#random() * CUT_MS_MAX);
      for (const { process } of writers) expect(process.running, process.output()).toBe(true);
      await Promise.all(dying.map(({ node }) => node.kill()));
    }
    const survivors = this.#nodes.filter(goesOn);
    if (event === 'a node dies') await this.#fence(chosen.node.id, survivors);
    // A node without a path is held once the others have taken the leg back.
    const busy = alive.filter(({ nodeId }) => nodeId !== chosen.node.id);
    await Promise.all(busy.map((writer) => writer.more(50)));

    const before = new Map(survivors.map(({ rig }) => [rig, rig.singled.lines().length]));
    for (const { scsi } of lacking.filter((one) => survivors.includes(one))) await scsi.plug(leg);
    await this.#reboot(dying);
    const isAdded = await this.#takeBack(leg, before);
    await this.#becomesWhole();
    await Promise.all(alive.map((writer) => writer.more(20)));
    for (const check of checks) expect(check.running, check.output()).toBe(true);
    for (const check of checks) check.kill('SIGTERM');
    await Promise.all(alive.map((writer) => writer.end()));
    await this.#becomesWhole();
    this.#compareLegs();
    return `${leg} is pulled, ${event}, beginning with node ${chosen.node.id}${isAdded ? ', and is added by hand' : ''}`;
  }

  /** Each boot finds the disks in another order. */
  async #setUp(node: ClusterNode): Promise<Node> {
    const scsi = await SharedScsi.open(node.machine, LEGS);
    for (const leg of shuffled(this.#random, LEGS)) await scsi.plug(leg);
    return { node, scsi, rig: await Rig.ofNode(node.machine, this.#disks, ['log'], CONFIG) };
  }

  async #up({ rig }: Node): Promise<void> {
    await rig.declare(this.#declaration);
    await rig.ctl('up m');
  }

  async #fence(nodeId: number, survivors: readonly Node[]): Promise<void> {
    for (const { rig } of survivors)
      await expect.poll(async () => (await logsOf(rig))[0]?.cluster?.unfenced, SLOW).toEqual([nodeId]);
    await survivors[0]?.rig.ctl(`fenced ${nodeId}`);
  }

  async #reboot(dead: readonly Node[]): Promise<void> {
    if (dead.length === 0) return;
    await Promise.all(dead.map(({ node }) => node.boot()));
    await this.#cluster?.waitQuorate();
    const booted = await Promise.all(dead.map(({ node }) => this.#setUp(node)));
    for (const one of booted) this.#nodes[one.node.id - 1] = one;
    for (const one of booted) await this.#up(one);
  }

  /**
   * The daemon leaves a leg that keeps failing out for minutes, and says so. True: the leg was added by hand for that.
   *
   * @param before the number of lines that each daemon had logged before the leg was plugged.
   */
  async #takeBack(leg: Leg, before: ReadonlyMap<Rig, number>): Promise<boolean> {
    const [{ rig, scsi }] = this.#nodes as [Node];
    const isFlapping = (): boolean =>
      this.#nodes
        .flatMap((node) => node.rig.singled.lines().slice(before.get(node.rig) ?? 0))
        .some(({ msg }) => /is there again, and has failed/.test(`${msg}`));
    const isBack = async (): Promise<boolean> =>
      (await logsOf(rig))[0]?.legs?.every(({ state }) => state !== 'missing') === true;
    await expect.poll(async () => isFlapping() || (await isBack()), SLOW).toBe(true);
    if (!isFlapping()) return false;
    await rig.ctl(`leg add m ${scsi.pathOf(leg)} --no-wait`);
    return true;
  }

  async #becomesWhole(): Promise<void> {
    for (const { rig } of this.#nodes) {
      const look = async () => {
        const log = (await logsOf(rig)).find(({ state }) => state === 'live');
        return {
          legs: log?.legs?.map(({ state }) => state),
          isInSync: log?.inSyncCount === log?.regionCount,
        };
      };
      await expect.poll(look, SLOW).toEqual({ legs: ['complete', 'complete'], isInSync: true });
    }
  }

  #compareLegs(): void {
    const [a, b] = LEGS.map((leg) =>
      this.#disks[leg].read(this.#isLabelled ? DATA_AT : 0, WRITTEN_BYTES),
    ) as [Buffer, Buffer];
    expect(lostWrites({ read: () => a }, this.#writers)).toEqual([]);
    expect(a.equals(b)).toBe(true);
  }
}

const logsOf = async ({ singled }: Rig) => ((await singled.status()) as DaemonStatus).logs;
