import { ClusteredLog } from '@dmlog/cluster';
import type { Effects, LogMemory, LogName, LogParameters, RecordedLegs } from '@dmlog/log';
import type { SavedLegs } from '@dmlog/log/internal';
import { type FrameView, RequestType } from '@dmlog/protocol';
import type { MapperDevice } from '../../devices/mapper-control.js';
import type { ImageStore, Legs } from '../../devices/opened-store.js';
import type { NameLookup } from '../../logs/name-lookup.js';
import { hasLivePermit, ReconnectGate } from '../../logs/reconnect-gate.js';
import { LEGS_BY_HAND, newServedCounters, type Served, type SharedLog } from '../../requests/served.js';
import { changeSharedLegs } from '../legs/change-request.js';
import { requestGrowth } from '../legs/growth-request.js';
import { copySharedRegions } from '../legs/repair.js';
import { SharedReads } from '../legs/shared-reads.js';
import { SharedWrites } from '../legs/shared-writes.js';
import { IdleKernel } from '../resync/idle-kernel.js';
import { SharedCopier } from '../resync/shared-copier.js';
import { clusterStatusOf } from './cluster-status.js';
import { LegEvents } from './leg-events.js';
import { MarkableReader } from './markable-reader.js';
import type { ClusterParts, HostedLog } from './parts.js';
import type { ReplicaHost } from './replica-host.js';

/** A clustered log as one table of this node sees it. Tables share a {@link ReplicaHost}. */
export class ServedClusteredLog implements Served, HostedLog {
  readonly name: LogName;
  readonly parameters: LogParameters;
  readonly log: ClusteredLog;
  readonly host: ReplicaHost;
  readonly store: ImageStore | null;
  readonly legs: Legs | null;
  readonly counters = newServedCounters();
  readonly reads: SharedReads | undefined;
  readonly repairable: SharedReads;
  readonly hot: SharedWrites | undefined;
  readonly copier: SharedCopier | undefined;
  readonly kernel: IdleKernel;
  readonly shared: SharedLog;
  orphans: readonly Served[] = [];
  readonly #lookup: NameLookup;
  readonly #onDiscard: () => void;
  readonly #file: { discard(): void } | null;
  readonly #events: LegEvents;
  /** Null if its legs are bare, and left to the operator. */
  readonly #gate: ReconnectGate | null;
  readonly #markable: MarkableReader | undefined;
  #closed = false;

  constructor(init: {
    name: LogName;
    parameters: LogParameters;
    host: ReplicaHost;
    reconnected: boolean;
    /** The table's state that outlives the process. Null: there is none. */
    memory: LogMemory | null;
    file: { discard(): void } | null;
    store: ImageStore | null;
    legs: Legs | null;
    lookup: NameLookup;
    parts: Pick<
      ClusterParts,
      'reply' | 'replyCount' | 'copyLimits' | 'lostBlocks' | 'onRewritten' | 'traffic' | 'logger'
    >;
    /** The kernel does not have the log any more. */
    onDiscard: () => void;
  }) {
    this.name = init.name;
    this.parameters = init.parameters;
    this.host = init.host;
    this.log = new ClusteredLog(init.host.replica, init.reconnected, init.memory);
    this.store = init.store;
    this.legs = init.legs;
    this.repairable = new SharedReads(init.host);
    this.reads = init.parameters.directReads && this.repairable;
    this.hot = init.parameters.directWrites && new SharedWrites(init.host);
    this.#file = init.file;
    this.#lookup = init.lookup;
    this.#onDiscard = init.onDiscard;
    const { log, host, legs } = this;
    const { reply, copyLimits: limits, lostBlocks, onRewritten, logger } = init.parts;
    const { coordinator } = host;
    const kernel = new IdleKernel(host, init.parts.traffic);
    this.kernel = kernel;
    this.copier =
      coordinator === null
        ? undefined
        : new SharedCopier({ host, coordinator, kernel, limits, lostBlocks, onRewritten, reply, logger });
    const labelled = this.store?.labelled;
    this.#markable =
      labelled && new MarkableReader(log, labelled, () => host.io.whenServing(() => host.wake()));
    this.#gate =
      labelled === undefined && (coordinator === null || legs?.mayWrite === undefined)
        ? null
        : new ReconnectGate({
            log,
            prepare: async () => this.#markable?.read(),
            // The log has the parameters of the table that came first.
            isLive: async () =>
              labelled === undefined ? this.#isLiveBare() : hasLivePermit(init.parameters.permit, labelled),
            reply,
            whenServed: (run) => host.io.whenServing(() => this.#closed || run()),
          });
    this.#events = new LegEvents({ log, legs, host, replies: init.parts });
    this.shared = {
      status: () => clusterStatusOf(host),
      missedRegions: () => host.coordinator?.directive?.missed ?? 0,
      copyRegions: (source, runs) => copySharedRegions(host, source, runs),
      changeLegs: async (change) =>
        host.coordinator === null ? LEGS_BY_HAND : changeSharedLegs(host.coordinator, change),
      grow: async (sectors) => (coordinator === null ? LEGS_BY_HAND : requestGrowth(coordinator, sectors)),
    };
    host.add(this);
  }

  get logCopies(): Served['logCopies'] {
    return this.store?.devices?.statuses;
  }

  /** The first table that reconnects is taken for the live one. Another has to prove it, or it would take the log away. */
  #isLiveBare(): boolean | Promise<boolean> {
    const { tables, uuid, coordinator } = this.host;
    if (this.#gate === null || tables.every(({ log }) => log.state === 'constructed')) return true;
    return this.#gate.getsStatus(uuid, coordinator?.devices.actAlone);
  }

  get device(): string | null {
    return this.store?.deviceNumber ?? null;
  }

  get dmName(): string | null {
    return this.#lookup.name;
  }

  get imageKeeper(): object {
    return this.host;
  }

  get writing(): boolean {
    return this.host.io.isWriting || this.copier?.isBusy === true;
  }

  get flushing(): boolean {
    return this.host.io.isFlushing || this.host.coordinator?.isFlushing === true;
  }

  get awaitsReconnect(): boolean {
    return this.log.marksUnknown && this.#gate?.awaitsReconnect === true;
  }

  get owes(): boolean {
    return this.host.hasUnanswered;
  }

  get recordedLegs(): RecordedLegs | null {
    return this.host.coordinator?.recorded ?? null;
  }

  get failedLog(): SavedLegs['failedLog'] {
    const since = this.host.standby?.since ?? null;
    return since === null ? undefined : { device: this.device ?? '', since };
  }

  legFailed(): boolean {
    return this.host.coordinator?.isOn === true;
  }

  get mayRequeue(): boolean {
    const { replica, coordinator } = this.host;
    if (replica.mirror === 'suspending') return true;
    return this.log.state === 'live' && (replica.copies.isSuspending || coordinator?.isHalted === true);
  }

  failureOf(mirror: MapperDevice): Error | null {
    return this.#events.failureOf(mirror);
  }

  get isAllInSync(): boolean {
    const { state } = this.host.replica;
    return state?.inSync.count === this.parameters.regionCount && state.suspect.count === 0;
  }

  request(view: FrameView, port: number, effects: Effects): void {
    this.counters.requests++;
    if (this.log.marksUnknown && this.#gate?.takes(view, port, effects) === true) return;
    if (view.type === RequestType.GET_RESYNC_WORK) this.kernel.asksForWork();
    if (this.host.table === this && this.copier?.takes(view, port, effects) === true) return;
    if (view.type === RequestType.RESUME && !this.log.ignoresResume) {
      this.#lookup.lookUp();
      const previous = this.host.table?.log;
      this.host.replica.controls.areMarksDurable = this.store?.labelled?.hasDurableMarks === true;
      this.#markable?.resumes();
      this.host.use(this, this.log.marksUnknown);
      this.#events.begin(previous);
    } else if (view.type === RequestType.GET_SYNC_COUNT && this.#events.takesCount(view.seq, port))
      return effects.later();
    else if (view.type === RequestType.POSTSUSPEND && this.#events.defersSuspend(view.seq, port))
      return effects.later();
    else if (view.type === RequestType.SET_REGION_SYNC && !view.inSync()) this.host.coordinator?.suspect();
    else if (view.type === RequestType.DTR && this.host.replica.isOwner(this.log)) this.#endMirror();
    this.host.request(this.log, view, port, effects);
    if (effects.destroyed) this.discard();
  }

  /**
   * A reload destroys the old table after the new one has the mirror. So the DTR of the table that has it ends
   * the mirror. Tables whose DTR found no daemon must not keep this node in the group: the next start would
   * join it without a check of its legs.
   */
  #endMirror(): void {
    const { host } = this;
    if (host.replica.mirror === 'suspended') host.yieldConnection();
    const wasResumed = (table: HostedLog): table is ServedClusteredLog =>
      table instanceof ServedClusteredLog && table !== this && table.log.state !== 'constructed';
    this.orphans = host.tables.filter(wasResumed);
  }

  reconnects(): void {
    this.log.reconnects();
  }

  /** Restores the log as an earlier process left it. Returns the reason if that fails. */
  restore(memory: LogMemory): string | null {
    const problem = this.log.restore(memory);
    if (problem !== null || this.log.state === 'constructed') return problem;
    if (this.hot !== undefined) this.host.replica.hot.inherit();
    this.#lookup.lookUp();
    if (this.log.state === 'live') this.host.use(this, this.log.marksUnknown);
    this.#events.checkSoon();
    return null;
  }

  tick(nowMs: number): void {
    this.host.tick(nowMs);
  }

  pause(): void {
    this.host.io.pause();
  }

  resume(): void {
    this.host.io.resume();
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.host.release(this);
    this.#closeDevice();
  }

  discard(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.host.remove(this);
    this.#onDiscard();
    this.#file?.discard();
    this.#closeDevice();
  }

  giveUpImage(): boolean {
    // The leases would go with this node.
    if (this.copier?.isBusy === true) return false;
    this.host.yieldConnection();
    if (this.host.io.isWriting) return false;
    this.log.loseImage();
    return true;
  }

  #closeDevice(): void {
    this.copier?.close();
    this.kernel.close();
    this.#events.close();
    this.store?.close();
    this.legs?.close();
  }
}
