import type { LazyClearOptions, LogParameters } from '@dmlog/log';
import { type Entry, EntryType, regionEntries } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';
import { checkState } from '../agreed/state-invariants.js';
import type { ClusterEffects } from '../cluster-effects.js';
import { ImageWriter } from '../image/image-writer.js';
import type { KeptReplica } from '../kept/kept-replica.js';
import type { Member } from '../membership/member.js';
import { Commits } from './commits.js';
import { HeldMarks } from './held-marks.js';
import { KernelView } from './kernel-view.js';
import { LostWrites } from './lost-writes.js';
import { Recovery } from './recovery.js';
import { RecoveryTimeouts } from './recovery-timeouts.js';
import { ReplicaControls } from './replica-controls.js';

/** What a `Replica` is made from. */
export interface ReplicaInit {
  readonly parameters: LogParameters;
  /** 32 hexadecimal digits. */
  readonly bootId: string;
  readonly lazyClear: LazyClearOptions;
  /** Unit of writes to the log device, in bytes; not used by core logs. */
  readonly blockBytes: number;
  /** `major:minor` of the log device, for STATUS_INFO; null for core logs. */
  readonly deviceNumber: string | null;
  /**
   * Memory that outlives the process, fresh or found. Null: there is none, and a later daemon knows nothing.
   */
  readonly kept?: KeptReplica | null;
}

/**
 * What the parts of a replica share: this node's marks, its recovery, its kernel's view, the image, and its
 * member of the group.
 */
export class ReplicaCore {
  readonly parameters: LogParameters;
  readonly bootId: string;
  readonly kept: KeptReplica | null;
  readonly marks: HeldMarks;
  readonly commits = new Commits();
  readonly controls = new ReplicaControls();
  readonly recovery = new Recovery(this.controls.recoveryHolds, () => this.controls.copiesByDaemon);
  readonly lostWrites: LostWrites;
  readonly timeouts: RecoveryTimeouts;
  readonly kernelView: KernelView;
  readonly image: ImageWriter | null;
  /** Null while this node is not in the group. */
  member: Member | null = null;
  /** When the last tick was. */
  nowMs = 0;
  /** Regions whose marks this node takes back, by the number of the UNMARK that is on its way. */
  readonly #unmarking = new Map<number, ReadonlySet<number>>();

  constructor({ parameters, bootId, lazyClear, blockBytes, kept = null }: ReplicaInit) {
    const { regionCount } = parameters;
    this.parameters = parameters;
    this.bootId = bootId;
    this.kept = kept;
    this.marks = new HeldMarks(parameters, lazyClear, kept);
    this.image = parameters.kind === 'disk' ? new ImageWriter({ parameters, blockBytes, kept }) : null;
    this.lostWrites = new LostWrites(regionCount, kept?.legsFailed === true);
    this.timeouts = new RecoveryTimeouts(kept?.hadStopped === true);
    this.kernelView = new KernelView(regionCount, this.recovery, this.timeouts, this.controls);
    if (kept !== null && kept.history !== null) this.kernelView.inherits(kept.wasLive);
  }

  /** The shared state, while this node takes part. */
  get state(): ReplicatedState | null {
    return this.member?.phase === 'active' ? this.member.state : null;
  }

  /** Changes can be ordered and answered. */
  get operational(): boolean {
    return this.member?.operational === true;
  }

  get nodeId(): number {
    return this.member?.self.nodeId ?? 0;
  }

  /**
   * The image may still call a region clean that this node has recovered. The node holds such a region without a
   * MARK, and the copy does not wait for the image.
   */
  get isImageBehindRecovery(): boolean {
    const { image, state, member } = this;
    if (image === null || state === null || member === null) return false;
    return member.disk.marks < Math.max(state.demotedAt, state.givenUpAt);
  }

  /** Regions that are leased to this node. */
  get leases(): readonly number[] {
    return this.state?.nodes.get(this.nodeId)?.leases ?? [];
  }

  /**
   * Sends entries to be ordered. Recovered regions are announced in the same message, before them. Returns
   * the message's number; 0 without a group.
   */
  submit(entries: readonly Entry[]): number {
    const { member, state } = this;
    if (member === null) return 0;
    const announcement = state === null ? [] : this.recovery.announcement(state, this.nodeId, true);
    return member.submit([...announcement, ...entries]);
  }

  /** Takes this node's marks of the regions back, and sends `more` behind that. */
  unmark(regions: readonly number[], more: readonly Entry[]): number {
    const number = this.submit([...regionEntries(EntryType.UNMARK, regions), ...more]);
    if (number !== 0 && regions.length > 0) this.#unmarking.set(number, new Set(regions));
    return number;
  }

  /** This node's UNMARK of the region is on its way. */
  isUnmarking(region: number): boolean {
    for (const regions of this.#unmarking.values()) if (regions.has(region)) return true;
    return false;
  }

  /** A message of this node was applied. */
  applied(number: number): void {
    if (this.#unmarking.size > 0) this.#unmarking.delete(number);
  }

  /** This node has a new member. Messages of the previous member may never arrive. */
  begin(member: Member): void {
    this.member = member;
    this.#unmarking.clear();
  }

  /**
   * A flush of the legs has failed here: marks what other nodes had written, as soon as there is a state.
   * That includes the start of a ring, because later the other nodes might have taken their marks back.
   */
  markLostWrites(): void {
    const { lostWrites, marks } = this;
    const state = this.member?.state ?? null;
    if (!lostWrites.hasRegionsToMark || state === null) return;
    const regions = lostWrites.takeRegionsToMark(state, this.nodeId).filter((region) => marks.add(region));
    if (regions.length > 0) this.commits.add(this.submit(regionEntries(EntryType.MARK, regions)), []);
  }

  /** See `HeldMarks`. Other nodes check the legs after that flush, and compare only what they know to be in sync. */
  releaseIfUrgent(effects: ClusterEffects): void {
    this.marks.releaseIfUrgent(this.nowMs, effects);
    if (effects.flushLegs) this.announce(true);
  }

  /** Announces recovered regions, if there are enough for a message, or `now`. */
  announce(now: boolean): void {
    const { state } = this;
    if (state === null || !this.recovery.hasAnnouncements) return;
    const announcement = this.recovery.announcement(state, this.nodeId, now);
    if (announcement.length > 0) this.submit(announcement);
  }

  checkInvariants(): void {
    const { state, marks, commits } = this;
    if (state !== null) checkState(state);
    const held = marks.regions;
    for (let r = held.nextOne(0); r >= 0; r = held.nextOne(r + 1)) {
      if (state?.clean.get(r) === true && commits.isEmpty) {
        throw new Error(`region ${r} is marked by this node's kernel and clean for the group`);
      }
    }
    marks.check();
  }
}
