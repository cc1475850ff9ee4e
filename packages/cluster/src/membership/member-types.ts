import type { RegionBitmap } from '@dmlog/bitmap';
import type { Entry } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { GroupMember } from '../group/contract.js';
import type { History } from './history.js';
import type { Geometry } from './messages.js';
import type { Notes } from './notes.js';

/** The phases of a member. */
export type MemberPhase =
  /** The members of the ring exchange hellos. */
  | 'introducing'
  /** The member makes the first state. */
  | 'founding'
  /** The member waits for a snapshot, or for its READY to be applied. */
  | 'joining'
  /** The member has the state and takes part. */
  | 'active'
  /** The member was refused. Nothing more will happen. */
  | 'out';

/** A member's callbacks into its log. They are called while an event is handled. */
export interface MemberListener {
  /**
   * No member has a state. Make the first one and call `Member.found`, now or later. The result of an earlier call is
   * void.
   */
  found(): void;
  /**
   * Other nodes may have continued with the chosen state, and are gone. Read the image, and call
   * `Member.compared` later. The result of an earlier call is void. Absent: every region is in doubt.
   */
  readonly compare?: (() => void) | undefined;
  /** This member waits for a silent member if going on without it would put every region in doubt. */
  readonly mustCompare?: boolean;
  /** A snapshot has arrived, and this member has no history to add. True: it has left, and will join again. */
  postponesJoin?(state: ReplicatedState): boolean;
  /**
   * The state of this node's mirror, for the message with which this member begins to take part: RESUMED,
   * RECONNECTED, or nothing for a suspended mirror; and MARK for regions that its kernel may be writing and
   * `state` does not know.
   */
  presence(state: ReplicatedState): Entry[];
  /**
   * For the founder only: message `number` carries the entries that {@link presence} returned. The state does
   * not show it before that message was applied.
   */
  told(number: number): void;
  /** Clears that the image may lack. A joiner has to know them. Null: none. */
  pendingClears(): RegionBitmap | null;
  /** The regions that were ever dirty, which travel with snapshots. Null: unknown. */
  readonly written?:
    | { all(clean: RegionBitmap): RegionBitmap | null; replace(regions: RegionBitmap | null): void }
    | undefined;
  /** The state can be used. */
  activated(how: Activation): void;
  /**
   * These entries of `nodeId` led to `state`. `payload` has them as bytes, and is valid during the call only.
   * {@link applied} follows.
   */
  entered(state: ReplicatedState, nodeId: number, entries: readonly Entry[], payload: Uint8Array): void;
  /**
   * An ordered change was applied. `ownNumber`: the number of the message if it is this member's own, else 0.
   */
  applied(ownNumber: number): void;
  /**
   * The entries for the group when this member abandons its history: regions that its kernel may be writing
   * or recovering, or assumes in sync.
   */
  bringAlong(state: ReplicatedState): Entry[];
  /** This member must not take part, for this reason. */
  refused(reason: string): void;
  /**
   * The ring continues without these nodes. They are presumed dead, but may be only cut off.
   * `hasWriterStayed`: none of them can be writing the image, because its writer is still here.
   */
  lost?(nodeIds: readonly number[], hasWriterStayed?: boolean): void;
  /** Why this donor refuses a joining node; null: it does not. */
  joinRefusal?(nodeId: number): string | null;
  /** @deprecated Use {@link joinRefusal}. */
  objection?(nodeId: number): string | null;
}

/** How a member got its state. */
export interface Activation {
  /** The state is another object than before: a snapshot, or the first state. */
  readonly replaced: boolean;
  /** This member founded the log. */
  readonly founded: boolean;
  /**
   * The state is that of this node's earlier incarnation, or a later one of the same history. The group has
   * received everything that this node sent before it left.
   */
  readonly resumed: boolean;
  /**
   * The state is unchanged. A node that it presumes dead may have continued from an earlier state meanwhile,
   * and written the image.
   */
  readonly overtaken: boolean;
  /** An `overtaken` state has been in no other ring, and each node of this one has come with its state. */
  readonly wasOnlyRestarted?: boolean;
  /** Other nodes may have had quorum and a log without the node of an `overtaken` state, and none has come to tell. */
  readonly mayHaveBeenCutOff?: boolean;
  /** Several members are gone at once. One may have acknowledged marks of another that no member here has received. */
  readonly mayHaveLostMarks?: boolean;
  /** Clears that the image may lack; they came with the snapshot. Null: none. */
  readonly pendingClears: RegionBitmap | null;
}

/** What a `Member` is made from. */
export interface MemberInit {
  readonly self: GroupMember;
  readonly nonce: number;
  readonly bootId: string;
  readonly geometry: Geometry;
  readonly listener: MemberListener;
  /**
   * The history that an earlier member of this node had when it dropped out of the group, in this boot. The
   * new member owns it from now on.
   */
  readonly former?: History | null;
  /** What an earlier member of this node had still to tell the group of a history that it had abandoned. */
  readonly abandoned?: readonly Entry[];
  /** Absent: this member has no notes. */
  readonly notes?: Notes;
}

/** Plain counters, never reset. */
export interface MemberCounters {
  sent: number;
  /** Messages that are no messages of this log, and those that another process repeated. */
  unreadable: number;
  /** Messages of another ring. Their sender sends them again. */
  otherRing: number;
  /** Messages with an impossible entry, and damaged snapshots. */
  malformed: number;
  /** Messages of nodes that take part in another history in the same ring. */
  splits: number;
  snapshotsSent: number;
  snapshotsTaken: number;
  contributions: number;
}

export function newMemberCounters(): MemberCounters {
  return {
    sent: 0,
    unreadable: 0,
    otherRing: 0,
    malformed: 0,
    splits: 0,
    snapshotsSent: 0,
    snapshotsTaken: 0,
    contributions: 0,
  };
}
