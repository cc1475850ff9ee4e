import { RegionBitmap } from '@dmlog/bitmap';
import { bootIdWords, type Entry, EntryType, encodeEntries, entry, packEntries } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { Agreement } from './agreement.js';
import type { Changes } from './changes.js';
import type { MemberCore } from './member-core.js';
import { decodeTarget, type Message, MessageKind } from './messages.js';
import { type Arrived, PendingClears } from './transfers.js';

/**
 * What a member does with the messages of a snapshot. The donor sends its state. The joining member takes it,
 * applies what was ordered meanwhile, and sends READY.
 */
export class CatchUp {
  readonly #core: MemberCore;
  readonly #changes: Changes;
  readonly #agreement: Agreement;

  constructor(core: MemberCore, changes: Changes, agreement: Agreement) {
    this.#core = core;
    this.#changes = changes;
    this.#agreement = agreement;
  }

  snapshotBegins(nodeId: number, message: Message): void {
    const core = this.#core;
    this.#recordJoiner(message.payload);
    if (nodeId === core.self.nodeId) {
      if (core.phase !== 'active') return;
      const snapshot = {
        state: core.state as ReplicatedState,
        agreedRing: core.agreedRing,
        waiting: [...core.transfers.waiting.values()],
        pendingClears: core.listener.pendingClears(),
        written: this.#writtenFor(message.payload) ?? undefined,
      };
      if (core.transfers.take(message.payload, snapshot)) core.counters.snapshotsSent++;
      return;
    }
    // This member has its state, and its READY is on its way: it needs no other snapshot. The donor drops the
    // request when it applies READY.
    if (core.takesChanges) return;
    if (core.transfers.expect(nodeId, message.payload)) {
      core.become('joining');
      core.state = null;
      core.joiners.clear();
    }
  }

  snapshotArrives(nodeId: number, message: Message): void {
    const core = this.#core;
    if (core.phase !== 'joining' || core.state !== null) return;
    const arrived: Arrived | string | null = core.transfers.piece(
      nodeId,
      message.payload,
      core.init.geometry.regionCount,
    );
    if (arrived === null) return;
    if (typeof arrived === 'string') {
      core.counters.malformed++;
      return this.#agreement.startHelloRound();
    }
    core.counters.snapshotsTaken++;
    const merge = this.#unsentMergeEntries(arrived.state);
    core.state = arrived.state;
    core.listener.written?.replace(arrived.written ?? null);
    this.#watchClears(arrived);
    // Members that waited when this snapshot was taken may have been sent one before.
    for (const waiting of core.transfers.waiting.values())
      if (core.ring.hasNode(waiting.nodeId)) core.joiners.add(waiting);
    for (const kept of arrived.kept) {
      if ('message' in kept) this.#changes.apply(kept.sender, kept.message);
      else this.#changes.applyLeave(kept.left);
    }
    if (merge.length === 0 && core.listener.postponesJoin?.(arrived.state) === true) return;
    const ready = entry(EntryType.READY, bootIdWords(core.init.bootId));
    const packs = packEntries([...merge, ready, ...core.listener.presence(arrived.state)]);
    for (const pack of packs) core.emit(MessageKind.ENTRIES, encodeEntries(pack));
  }

  #writtenFor(payload: Uint8Array): RegionBitmap | null {
    const { hellos, listener, state } = this.#core;
    const target = decodeTarget(payload)?.target;
    const joiner = hellos.received.get(target?.nodeId ?? 0);
    if (state === null || joiner?.hello.takesWritten !== true || joiner.nonce !== target?.nonce) return null;
    return listener.written?.all(state.clean) ?? null;
  }

  /**
   * From this place in the order on, the joiner may have the state. All members record that before the first
   * piece of the snapshot is sent.
   */
  #recordJoiner(payload: Uint8Array): void {
    const core = this.#core;
    const target = decodeTarget(payload)?.target;
    if (target === undefined || target.nodeId === core.self.nodeId || !core.ring.hasNode(target.nodeId))
      return;
    if (core.phase === 'active' || core.phase === 'joining') core.joiners.add(target);
  }

  /**
   * The entries that this member has to send before READY, now that `state` has arrived: those of a history
   * that it abandoned in an earlier ring, or of its former state if that is not part of this history.
   */
  #unsentMergeEntries(state: ReplicatedState): readonly Entry[] {
    const core = this.#core;
    this.#changes.resumes = core.previous.isPartOf(state, core.self.nodeId, core.init.bootId);
    const entries = core.previous.takeUnsent(this.#changes.resumes, core.ring.id);
    if (entries === null) return [];
    core.counters.contributions++;
    return entries;
  }

  #watchClears({ state, pendingClears }: Arrived): void {
    const core = this.#core;
    if (core.init.geometry.kind !== 'disk') return;
    const regions = pendingClears ?? new RegionBitmap(state.regionCount, { searchZeros: false });
    core.pendingClears = new PendingClears(regions);
    state.watcher = core.pendingClears;
  }
}
