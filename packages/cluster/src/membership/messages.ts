/**
 * The messages between members. All numbers little-endian.
 *
 * | offset | size | field    | note                                                                          |
 * |      0 |    4 | magic    | "DMC1"                                                                        |
 * |      4 |    2 | version  | {@link MESSAGE_VERSION}                                                       |
 * |      6 |    1 | kind     | {@link MessageKind}                                                           |
 * |      7 |    1 | 0        |                                                                               |
 * |      8 |    4 | checksum | CRC-32 (IEEE) of bytes 4..7 and from 12 on, seeded by sender ({@link seedOf}) |
 * |     12 |    4 | ring     | node id of the ring that the message was sent in …                            |
 * |     16 |    8 |          | … and its seq                                                                 |
 * |     24 |    4 | nonce    | drawn by the sender at its start: differs between incarnations                |
 * |     28 |    4 | number   | of the sender's messages, from 1, wraps; a message sent again keeps its number |
 * |     32 |    8 | position | what the sender has applied: it acknowledges everything up to there           |
 * |     40 |      | payload  | by kind                                                                       |
 *
 * A message is decoded and checked as a whole before any of it is applied. The group reports which process it
 * came from. If another process repeats the message, all members find its checksum wrong.
 */

import { crc32 } from '@dmlog/bitmap';
import { getU16, getU32, getU64, hexText, setU16, setU32, setU64 } from '../agreed/bytes.js';
import { areRuns } from '../agreed/entries.js';
import type { GroupMember, RingId } from '../group/contract.js';

/** The version of the messages between nodes. */
export const MESSAGE_VERSION = 4;
export const HEADER_BYTES = 40;
const MAGIC = 0x31434d44;
const CHECKSUM_AT = 8;

export const MessageKind = {
  /** The sender's identity and state, at every change of the ring and at a join: {@link Hello}. */
  HELLO: 1,
  /** Changes of the state, in order: a list of entries (`entries.ts`). */
  ENTRIES: 2,
  /** What the sender has applied (in the header) and has on disk: {@link Positions}. */
  POSITIONS: 3,
  /** The sender will take a snapshot for the target at this place in the order: {@link Target}. */
  SNAPSHOT_BEGIN: 4,
  /** A piece of a snapshot: {@link Target}, u32 index, u32 count, bytes. */
  SNAPSHOT: 5,
  /** The target must not take part: {@link Target}, ASCII text that says why. For node 0: see `Notes`. */
  REFUSAL: 6,
} as const;
export type MessageKind = (typeof MessageKind)[keyof typeof MessageKind];

export interface MessageHeader {
  readonly kind: MessageKind;
  readonly ring: RingId;
  readonly nonce: number;
  readonly number: number;
  readonly position: number;
}

export interface Message extends MessageHeader {
  /** A view into the message. */
  readonly payload: Uint8Array;
}

/**
 * Why bytes are no message. `NEWER`: of a version that this program does not know. `DAMAGED`: changed, or
 * repeated by another process. `FOREIGN`: not of dmlog.
 */
export const Unreadable = { FOREIGN: 'foreign', DAMAGED: 'damaged', NEWER: 'newer' } as const;
export type Unreadable = (typeof Unreadable)[keyof typeof Unreadable];

export function encodeMessage(header: MessageHeader, payload: Uint8Array, sender: GroupMember): Uint8Array {
  const bytes = layOutMessage(header.kind, header.nonce, header.number, payload);
  stamp(bytes, header.ring, header.position, sender);
  return bytes;
}

/** A message without ring, position and checksum: {@link stamp} it before it is sent. */
export function layOutMessage(
  kind: MessageKind,
  nonce: number,
  number: number,
  payload: Uint8Array,
): Uint8Array {
  const bytes = new Uint8Array(HEADER_BYTES + payload.byteLength);
  setU32(bytes, 0, MAGIC);
  setU16(bytes, 4, MESSAGE_VERSION);
  bytes[6] = kind;
  setU32(bytes, 24, nonce);
  setU32(bytes, 28, number);
  bytes.set(payload, HEADER_BYTES);
  return bytes;
}

/** Writes ring and position into a message, each time that it is sent. */
export function stamp(bytes: Uint8Array, ring: RingId, position: number, sender: GroupMember): void {
  setU32(bytes, 12, ring.nodeId);
  setU64(bytes, 16, ring.seq);
  setU64(bytes, 32, position);
  setU32(bytes, 8, checksum(bytes, sender));
}

function checksum(bytes: Uint8Array, sender: GroupMember): number {
  return crc32(bytes, CHECKSUM_AT + 4, bytes.byteLength, crc32(bytes, 4, CHECKSUM_AT, seedOf(sender)));
}

/**
 * The seed differs between the processes of a node, and between nodes. The same bytes with another seed have
 * another CRC.
 */
function seedOf({ nodeId, pid }: GroupMember): number {
  return (Math.imul(nodeId, 0x9e3779b1) ^ pid) >>> 0;
}

/** `sender`: the sending process, as the group reports it. */
export function decodeMessage(bytes: Uint8Array, sender: GroupMember): Message | Unreadable {
  if (bytes.byteLength < HEADER_BYTES) return Unreadable.FOREIGN;
  if (getU32(bytes, 0) !== MAGIC) return Unreadable.FOREIGN;
  if (getU16(bytes, 4) > MESSAGE_VERSION) return Unreadable.NEWER;
  const kind = bytes[6] as number;
  if (
    getU16(bytes, 4) !== MESSAGE_VERSION ||
    getU32(bytes, 8) !== checksum(bytes, sender) ||
    kind < MessageKind.HELLO ||
    kind > MessageKind.REFUSAL
  ) {
    return Unreadable.DAMAGED;
  }
  return {
    kind: kind as MessageKind,
    ring: { nodeId: getU32(bytes, 12), seq: getU64(bytes, 16) },
    nonce: getU32(bytes, 24),
    number: getU32(bytes, 28),
    position: getU64(bytes, 32),
    payload: bytes.subarray(HEADER_BYTES),
  };
}

/** A copy that stays valid after the delivery has ended. */
export function copyMessage(message: Message): Message {
  return { ...message, payload: message.payload.slice() };
}

export function sameRing(a: RingId, b: RingId): boolean {
  return a.nodeId === b.nodeId && a.seq === b.seq;
}

/** What all logs of one group have in common. */
export interface Geometry {
  readonly kind: 'core' | 'disk';
  /** 1 … 2^32−1. */
  readonly regionCount: number;
  readonly regionSizeSectors: number;
  readonly targetSectors: number;
}

/** A state's identity: equal ones are equal states. */
export interface StateIdentity {
  /** The last ring with quorum in which this state was agreed on. */
  readonly agreedRing: RingId;
  readonly position: number;
  readonly hashHigh: number;
  readonly hashLow: number;
}

export interface Hello {
  /** 32 hexadecimal digits: the kernel's random boot_id without dashes. */
  readonly bootId: string;
  readonly geometry: Geometry;
  /**
   * Digest of the members that the sender knew when it sent the hello, u32. If the members have changed, the
   * sender may have got a state since.
   */
  readonly membersDigest: number;
  /** Null: the sender has no state, and needs one. */
  readonly state: StateIdentity | null;
  /** Nodes that the sender saw leave since the state was agreed on, and why (`LeaveReason`). */
  readonly gone: ReadonlyMap<number, number>;
  /**
   * The other nodes that took part when the state was agreed on, and `joiners`. A node that was out of touch
   * may have continued without the sender.
   */
  readonly needs: readonly number[];
  /**
   * The first ones of `needs`: nodes with which the sender was in a ring with quorum that ended before the
   * sender knew what was decided there.
   */
  readonly undecided: readonly number[];
  /**
   * Nodes of `needs` that may have been sent the state, and took no part yet: node id, and the nonce of the
   * incarnation that asked for it.
   */
  readonly joiners: ReadonlyMap<number, number>;
  /**
   * Number of the ring in which the sender took part last; 0: none. Without a state, only rings since its
   * join count. The sender has not continued with any state that was sent in a later ring.
   */
  readonly lastRing: number;
  /**
   * The state is from an earlier incarnation of the sender, which has been out of the group since. Any node
   * of `needs` may have continued.
   */
  readonly wasOut: boolean;
  /** The sender does not wait for the nodes in `needs` any more. */
  readonly timedOut: boolean;
  /** The sender knows {@link untouched}. Older daemons do not. */
  readonly canCompare?: boolean;
  /** The sender's snapshot may have the written regions. Older daemons could not decode it. */
  readonly takesWritten?: boolean;
  /** The sender reads the image if the members before it cannot. Older daemons do not. */
  readonly takesTurns?: boolean;
  /** It has passed that turn on an odd number of times, in this round of hellos. */
  readonly hasOddTurns?: boolean;
  /** The sender can join a comparison that is spread over several hellos. Older daemons cannot. */
  readonly takesParts?: boolean;
  /** The sender's next hello has more of {@link untouched}. */
  readonly isPartial?: boolean;
  /**
   * Runs of regions that the sender has found clean on the image, in this round of hellos. They need not be
   * all. Absent: it has not read the image.
   */
  readonly untouched?: Uint32Array | undefined;
}

/**
 * | offset | size | field                                          |
 * |      0 |   16 | boot id                                        |
 * |     16 |    1 | 1: a state follows at 48                       |
 * |     17 |    1 | 0 core, 1 disk                                 |
 * |     18 |    2 | number of nodes gone                           |
 * |     20 |    4 | regions                                        |
 * |     24 |    8 | sectors per region                             |
 * |     32 |    8 | sectors of the target                          |
 * |     40 |    4 | membersDigest                                       |
 * |     44 |    2 | number of nodes needed                         |
 * |     46 |    2 | flags: {@link HelloFlag}                       |
 * |     48 |   28 | agreed ring (u32, u64), position u64, hash 2×u32; without a state 0, but for the last ring u64 at 52 |
 * |     76 |    2 | number of undecided nodes                      |
 * |     78 |    2 | number of joiners                              |
 * |     80 |  5×n | node u32, reason u8                            |
 * |      … |  4×m | node needed u32                                |
 * |      … |  8×j | joiner u32, nonce u32                          |
 * |      … | rest | with `COMPARED`: first region u32, length u32  |
 */
export function encodeHello(hello: Hello): Uint8Array {
  const runs = hello.untouched ?? [];
  const bytes = new Uint8Array(
    HELLO_BYTES + 5 * hello.gone.size + 4 * hello.needs.length + 8 * hello.joiners.size + 4 * runs.length,
  );
  for (let i = 0; i < 16; i++) bytes[i] = Number.parseInt(hello.bootId.slice(2 * i, 2 * i + 2), 16);
  bytes[16] = hello.state === null ? 0 : 1;
  bytes[17] = hello.geometry.kind === 'disk' ? 1 : 0;
  setU16(bytes, 18, hello.gone.size);
  setU32(bytes, 20, hello.geometry.regionCount);
  setU64(bytes, 24, hello.geometry.regionSizeSectors);
  setU64(bytes, 32, hello.geometry.targetSectors);
  setU32(bytes, 40, hello.membersDigest);
  setU16(bytes, 44, hello.needs.length);
  setU16(bytes, 46, flagsOf(hello));
  setU16(bytes, 76, hello.undecided.length);
  setU16(bytes, 78, hello.joiners.size);
  setU64(bytes, 52, hello.lastRing);
  if (hello.state !== null) {
    setU32(bytes, 48, hello.state.agreedRing.nodeId);
    setU64(bytes, 60, hello.state.position);
    setU32(bytes, 68, hello.state.hashHigh);
    setU32(bytes, 72, hello.state.hashLow);
  }
  let at = HELLO_BYTES;
  for (const [nodeId, reason] of hello.gone) {
    setU32(bytes, at, nodeId);
    bytes[at + 4] = reason;
    at += 5;
  }
  for (const nodeId of hello.needs) {
    setU32(bytes, at, nodeId);
    at += 4;
  }
  for (const [nodeId, nonce] of hello.joiners) {
    setU32(bytes, at, nodeId);
    setU32(bytes, at + 4, nonce);
    at += 8;
  }
  for (const [i, word] of runs.entries()) setU32(bytes, at + 4 * i, word);
  return bytes;
}

const HELLO_BYTES = 80;
const HelloFlag = {
  TIMED_OUT: 1,
  WAS_OUT: 2,
  CAN_COMPARE: 4,
  COMPARED: 8,
  TAKES_WRITTEN: 16,
  TAKES_TURNS: 32,
  ODD_TURNS: 64,
  TAKES_PARTS: 128,
  PARTIAL: 256,
} as const;

function flagsOf(hello: Hello): number {
  const { timedOut, wasOut, canCompare, takesWritten, takesTurns, hasOddTurns, untouched } = hello;
  return (
    (timedOut ? HelloFlag.TIMED_OUT : 0) |
    (wasOut ? HelloFlag.WAS_OUT : 0) |
    (canCompare === true ? HelloFlag.CAN_COMPARE : 0) |
    (takesWritten === true ? HelloFlag.TAKES_WRITTEN : 0) |
    (takesTurns === true ? HelloFlag.TAKES_TURNS : 0) |
    (hasOddTurns === true ? HelloFlag.ODD_TURNS : 0) |
    (hello.takesParts === true ? HelloFlag.TAKES_PARTS : 0) |
    (hello.isPartial === true ? HelloFlag.PARTIAL : 0) |
    (untouched === undefined ? 0 : HelloFlag.COMPARED)
  );
}

/** Null for bytes that are no hello. */
export function decodeHello(bytes: Uint8Array): Hello | null {
  if (bytes.byteLength < HELLO_BYTES) return null;
  const count = getU16(bytes, 18);
  const needed = getU16(bytes, 44);
  const needsAt = HELLO_BYTES + 5 * count;
  const joinersAt = needsAt + 4 * needed;
  const runsAt = joinersAt + 8 * getU16(bytes, 78);
  const has = (flag: number): boolean => (getU16(bytes, 46) & flag) !== 0;
  const words = (bytes.byteLength - runsAt) / 4;
  if (words < 0 || !Number.isInteger(words) || (words > 0 && !has(HelloFlag.COMPARED))) return null;
  const runs = Uint32Array.from({ length: words }, (_, i) => getU32(bytes, runsAt + 4 * i));
  if (!areRuns(runs, getU32(bytes, 20))) return null;
  const gone = new Map<number, number>();
  for (let at = HELLO_BYTES; at < needsAt; at += 5) gone.set(getU32(bytes, at), bytes[at + 4] as number);
  const needs = Array.from({ length: needed }, (_, i) => getU32(bytes, needsAt + 4 * i));
  const joiners = new Map<number, number>();
  for (let at = joinersAt; at < runsAt; at += 8) joiners.set(getU32(bytes, at), getU32(bytes, at + 4));
  const bootId = hexText(bytes, 0, 16);
  return {
    bootId,
    geometry: {
      kind: (bytes[17] as number) === 1 ? 'disk' : 'core',
      regionCount: getU32(bytes, 20),
      regionSizeSectors: getU64(bytes, 24),
      targetSectors: getU64(bytes, 32),
    },
    membersDigest: getU32(bytes, 40),
    state:
      (bytes[16] as number) === 0
        ? null
        : {
            agreedRing: { nodeId: getU32(bytes, 48), seq: getU64(bytes, 52) },
            position: getU64(bytes, 60),
            hashHigh: getU32(bytes, 68),
            hashLow: getU32(bytes, 72),
          },
    gone,
    needs,
    undecided: needs.slice(0, getU16(bytes, 76)),
    joiners,
    lastRing: getU64(bytes, 52),
    timedOut: has(HelloFlag.TIMED_OUT),
    wasOut: has(HelloFlag.WAS_OUT),
    canCompare: has(HelloFlag.CAN_COMPARE),
    takesWritten: has(HelloFlag.TAKES_WRITTEN),
    takesTurns: has(HelloFlag.TAKES_TURNS),
    hasOddTurns: has(HelloFlag.ODD_TURNS),
    takesParts: has(HelloFlag.TAKES_PARTS),
    isPartial: has(HelloFlag.PARTIAL),
    untouched: has(HelloFlag.COMPARED) ? runs : undefined,
  };
}

/** What the sender has on stable media; all 0 unless it is the writer of a disk log. */
export interface Positions {
  /** All marks that were ordered up to here are on the image. */
  readonly marks: number;
  /** All clears that were ordered up to here are on the image, too. */
  readonly clears: number;
  /**
   * The image could not be written with marks up to this position. A FLUSH that waits for them is answered
   * with an error.
   */
  readonly failed: number;
}

export const NO_POSITIONS: Positions = { marks: 0, clears: 0, failed: 0 };

export function encodePositions(positions: Positions): Uint8Array {
  const bytes = new Uint8Array(24);
  setU64(bytes, 0, positions.marks);
  setU64(bytes, 8, positions.clears);
  setU64(bytes, 16, positions.failed);
  return bytes;
}

export function decodePositions(bytes: Uint8Array): Positions | null {
  if (bytes.byteLength !== 24) return null;
  return { marks: getU64(bytes, 0), clears: getU64(bytes, 8), failed: getU64(bytes, 16) };
}

/** One incarnation of a member, and which of the sender's snapshots for it: u32 each. */
export interface Target {
  readonly nodeId: number;
  readonly nonce: number;
  readonly attempt: number;
}

const TARGET_BYTES = 12;

export function encodeTarget(target: Target, rest: Uint8Array = new Uint8Array(0)): Uint8Array {
  const bytes = new Uint8Array(TARGET_BYTES + rest.byteLength);
  setU32(bytes, 0, target.nodeId);
  setU32(bytes, 4, target.nonce);
  setU32(bytes, 8, target.attempt);
  bytes.set(rest, TARGET_BYTES);
  return bytes;
}

export function decodeTarget(bytes: Uint8Array): { target: Target; rest: Uint8Array } | null {
  if (bytes.byteLength < TARGET_BYTES) return null;
  const target = {
    nodeId: getU32(bytes, 0),
    nonce: getU32(bytes, 4),
    attempt: getU32(bytes, 8),
  };
  return { target, rest: bytes.subarray(TARGET_BYTES) };
}

/** Bytes of a snapshot in one message. */
export const CHUNK_BYTES = 60_000;

export interface Chunk {
  readonly index: number;
  readonly count: number;
  readonly bytes: Uint8Array;
}

export function encodeChunk(chunk: Chunk): Uint8Array {
  const bytes = new Uint8Array(8 + chunk.bytes.byteLength);
  setU32(bytes, 0, chunk.index);
  setU32(bytes, 4, chunk.count);
  bytes.set(chunk.bytes, 8);
  return bytes;
}

export function decodeChunk(bytes: Uint8Array): Chunk | null {
  if (bytes.byteLength < 8) return null;
  const chunk = { index: getU32(bytes, 0), count: getU32(bytes, 4), bytes: bytes.subarray(8) };
  return chunk.index < chunk.count ? chunk : null;
}
