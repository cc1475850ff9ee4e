import { EntryType, entry } from '../agreed/entries.js';
import { Presence } from '../agreed/node-state.js';
import type { ClusterEffects } from '../cluster-effects.js';
import type { KernelRequests } from './kernel-requests.js';
import type { MirrorLifecycle } from './mirror-lifecycle.js';
import type { ReplicaCore } from './replica-core.js';

/**
 * The leases of a daemon that copies in its kernel's place (`ReplicaControls.copiesByDaemon`). The group cannot
 * tell such copies from a kernel's, so a node may change between the two at any time.
 */
export class DaemonCopies {
  readonly #core: ReplicaCore;
  readonly #lifecycle: MirrorLifecycle;
  readonly #requests: KernelRequests;

  constructor(core: ReplicaCore, lifecycle: MirrorLifecycle, requests: KernelRequests) {
    this.#core = core;
    this.#lifecycle = lifecycle;
    this.#requests = requests;
  }

  /** The number of regions that some node still has to copy. */
  get left(): number {
    const { state, recovery } = this.#core;
    return state === null ? 0 : state.work.count - recovery.recovered.size;
  }

  /**
   * The kernel has not asked for work under this table, process and state. The table may be gone (rule: copy
   * only under a table in use), or the kernel may be copying a leased region.
   */
  get awaitsKernel(): boolean {
    const { timeouts } = this.#core;
    return this.#isLive && !timeouts.hasAskedForWork && !timeouts.hasStopped;
  }

  /** Leased regions may be copied now. */
  get mayCopy(): boolean {
    const { controls, timeouts, recovery } = this.#core;
    return this.#isLive && controls.copiesByDaemon && timeouts.hasAskedForWork && !recovery.isHeld;
  }

  /** The mirror is being suspended, and waits for its last reads and writes. */
  get isSuspending(): boolean {
    return this.#core.timeouts.hasStopped;
  }

  /** Like {@link isSuspending}, and also true while this daemon may have missed the PRESUSPEND. */
  get mayBeSuspending(): boolean {
    return this.#core.timeouts.mayHaveStopped;
  }

  /** Some copy has begun, and {@link end} was not called for it. */
  get areUnderWay(): boolean {
    return this.#core.recovery.copying.size > 0;
  }

  /** The copies under way must not write any more: their leases may be gone. */
  get areVoid(): boolean {
    return !this.#core.operational || this.#core.recovery.areCopiesVoid;
  }

  /** The number of nodes that share the work. */
  get liveNodes(): number {
    const nodes = [...(this.#core.state?.nodes.values() ?? [])];
    return Math.max(1, nodes.filter(({ presence }) => presence === Presence.LIVE).length);
  }

  /** The leased regions whose copy may begin, in the order of their leases. */
  get ready(): number[] {
    const { state, recovery, nodeId } = this.#core;
    return state === null ? [] : recovery.uncopied(state, nodeId);
  }

  get #isLive(): boolean {
    return this.#core.operational && this.#lifecycle.mirrorState === 'live';
  }

  /** Whether the region needs a copy, and this daemon has its lease or can get it. */
  isAvailable(region: number): boolean {
    const { state, nodeId } = this.#core;
    if (state === null || !this.isDue(region)) return false;
    return state.leased.get(region) ? state.lessee(region) === nodeId : !state.isMarked(region);
  }

  /** Whether the region needs a copy, and neither this node's kernel nor another node has begun one. */
  isDue(region: number): boolean {
    const { state, recovery, nodeId } = this.#core;
    if (state?.work.get(region) !== true || recovery.recovered.has(region)) return false;
    return region !== recovery.handedOut && [0, nodeId].includes(state.lessee(region));
  }

  /** No node copies the region before all tables were reloaded, and kernels may write it until then. */
  giveUp(region: number): void {
    this.#core.submit([entry(EntryType.FAILED, [region])]);
  }

  /** Whether this node has copied the region, and the group does not know that yet. */
  isUnannounced(region: number): boolean {
    return this.#core.recovery.recovered.has(region);
  }

  /** Reports the finished copies to the group now. */
  announce(): void {
    this.#core.announce(true);
  }

  /** Whether a running daemon of another node has the region leased. */
  isCopiedElsewhere(region: number): boolean {
    const { state, nodeId } = this.#core;
    const lessee = state?.work.get(region) === true ? state.lessee(region) : 0;
    return lessee !== nodeId && state?.nodes.get(lessee)?.presence === Presence.LIVE;
  }

  /**
   * Whether the kernel is told that the region is in sync although it was given up. No node can lease it before
   * this node's suspend.
   */
  isWrittenUncopied(region: number): boolean {
    const { state, kernelView, nodeId } = this.#core;
    return state?.givenUp.get(region) === true && kernelView.isInSync(state, nodeId, region);
  }

  /** Asks for `count` more leases, unless a request is on its way. `preferred` comes first; −1: none. */
  lease(count: number, preferred: number): void {
    const core = this.#core;
    const { state, recovery, leases } = core;
    if (state === null || recovery.isLeasing) return;
    if (state.work.count <= state.leased.count || !state.hasWork()) return;
    const kept = leases.length - recovery.recovered.size;
    recovery.leases(core.submit([entry(EntryType.LEASE, [kept + count, preferred + 1])]));
  }

  /** Gives back the leases whose copies have not begun, once no copy is under way. */
  release(): void {
    const core = this.#core;
    const isIdle = !this.areUnderWay && !core.recovery.hasInherited;
    const mayRelease = core.operational && core.controls.copiesByDaemon && isIdle;
    if (mayRelease && this.ready.length > 0) core.recovery.releases(core.submit([entry(EntryType.RELEASE)]));
  }

  /** The daemon is writing regions `from..to-1`. */
  begin(from: number, to: number): void {
    for (let region = from; region < to; region++) this.#core.recovery.copying.add(region);
  }

  /** The writes have ended. `isCopied`: the legs are equal there. */
  end(from: number, to: number, isCopied: boolean, effects: ClusterEffects): void {
    const core = this.#core;
    const counts = isCopied && !this.areVoid;
    for (let region = from; region < to; region++) {
      core.recovery.endCopy(core.state, core.nodeId, region);
      if (!counts) continue;
      // As a kernel does. The region stays marked until the legs were flushed.
      if (this.#requests.recovered(region)) this.#requests.clear([region], effects);
    }
  }
}
