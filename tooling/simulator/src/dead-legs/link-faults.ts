import type { Host } from './host.js';
import type { Site } from './site.js';

/** The world as the faults of its links see it. */
export interface LinkSite<H extends Host> extends Site {
  readonly hosts: readonly H[];
  /** Puts the next boot in the place of a machine that has crashed. */
  boot(host: H): void;
  /** Called for each such fault, and for its end. The ring may form anew. */
  onLinkChange(): void;
}

const LOCAL_FAULTS = ['loseRequest', 'loseReply', 'stopDaemon'] as const;
const CLUSTER_FAULTS = [...LOCAL_FAULTS, 'loseToken', 'loseToken', 'killEngine'] as const;
/** Chances per step that a stopped daemon starts, and that a node which is cut off returns before its fencing. */
const START_CHANCE = 0.02;
const RETURN_CHANCE = 0.004;
/** The share of requests that the fence device carries out. */
const FENCE_CHANCE = 0.2;

/** Faults between a kernel and its daemon, and between nodes. They harm no disk. */
export class LinkFaults<H extends Host> {
  readonly #site: LinkSite<H>;
  /** Nodes that a daemon has asked the fence device to switch off. */
  readonly #toFence = new Set<H>();

  constructor(site: LinkSite<H>) {
    this.#site = site;
  }

  /** Perhaps the fault of this step. */
  draw(): void {
    const { random, parameters, hosts, network, coverage } = this.#site;
    if (!random.chance(parameters.faultRate / 2)) return;
    const host = random.pick(hosts);
    if (!host.mapper.isOpen) return;
    switch (random.pick(network === null ? LOCAL_FAULTS : CLUSTER_FAULTS)) {
      case 'loseRequest':
        host.losesNext = 'request';
        return this.#count(host, 'will lose a request');
      case 'loseReply':
        host.losesNext = 'reply';
        return this.#count(host, 'will lose a reply');
      case 'stopDaemon':
        if (!host.mayLoseDaemon) return;
        host.killDaemon(false);
        return this.#count(host, 'loses its daemon for a while');
      case 'loseToken':
        network?.loseToken(host.nodeId);
        return this.#count(host, 'loses the token');
      case 'killEngine':
        if (hosts.some(({ isCutOff, mapper }) => isCutOff || !mapper.isOpen)) return;
        host.isCutOff = true;
        coverage.saw('engine death');
        network?.killEngine(host.nodeId, false);
        return this.#count(host, 'loses its group engine');
    }
  }

  /** Call it at each step, also after the faults. */
  async step(): Promise<void> {
    const { random, hosts, network, story } = this.#site;
    for (const host of hosts) {
      const { nodeId } = host;
      if (this.#toFence.delete(host)) {
        this.#count(host, 'is fenced');
        host.crash();
        this.#site.boot(host);
      } else if (host.isCutOff && random.chance(RETURN_CHANCE)) {
        story?.(`*** node ${nodeId} is back without a reboot`);
        host.isCutOff = false;
        if (network?.nodeState(nodeId) === 'down') network.restartNode(nodeId);
        network?.heal();
        this.#site.onLinkChange();
      } else if (host.daemon === null && host.mapper.isOpen && random.chance(START_CHANCE)) {
        story?.(`*** node ${nodeId}: the daemon starts`);
        await host.startDaemon();
      }
    }
  }

  /** A ring can lose any node. The fence device confirms only that the node has no mirror. */
  isFenced(nodeId: number): boolean {
    const { hosts, random } = this.#site;
    const host = hosts.find((one) => one.nodeId === nodeId) as H;
    if (!host.mapper.exists) return true;
    if (random.chance(FENCE_CHANCE)) this.#toFence.add(host);
    return false;
  }

  #count({ nodeId }: H, what: string): void {
    this.#site.story?.(`*** node ${nodeId} ${what}`);
    this.#site.ledger.faultCount++;
    this.#site.onLinkChange();
  }
}
