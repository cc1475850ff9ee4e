import { crc32 } from '@dmlog/bitmap';
import { isLayout, type Layout } from './layout.js';

/**
 * The label of a leg or of a witness. A disk has it in two slots, which are written in turn, so a power cut
 * leaves one whole. docs/reference/label-format.md describes the fields.
 */
export const LABEL_BYTES = 4096;
/** Where the slots are on a disk. No other format has its signature there. */
export const LABEL_SLOTS: readonly number[] = [12_288, 49_152];
export const LABEL_VERSION = 1;
export const ID_BYTES = 16;
export const TAG_BYTES = 8;
export const TAGS_MAX = 256;
/** A mirror of nine legs can miss so many. */
export const KEPT_TAGS_MAX = 8;
export const LISTED_LEGS_MAX = 64;
export const CLUSTER_NODES_MAX = 6;

const MAGIC = 'DMLOGLEG';
const AT = {
  crc: 8,
  version: 12,
  flags: 14,
  mirror: 16,
  leg: 32,
  dataOffset: 48,
  length: 56,
  regionSize: 64,
  sequence: 68,
  epoch: 72,
  settled: 76,
  witnessSince: 80,
  legCount: 84,
  tagCount: 86,
  witness: 88,
  witnessDevice: 104,
  owner: 120,
  ownerName: 136,
  name: 200,
  epochFlags: 327,
  cluster: 328,
  keptTags: 392,
  clusterNodes: 488,
  legs: 512,
  tags: 2048,
} as const;
const OWNER_NAME_BYTES = 64;
const NAME_BYTES = 127;
const CLUSTER_BYTES = 64;
const KEPT_BYTES = 12;
const LISTED_BYTES = 24;
const CLUSTERED = 1;
const OLD_DATA = 2;
const GUARDS_FIRST_WRITES = 1;
/** A name becomes that of a device and of a file. */
const NAME = /^[\w#+:=@][\w#+\-.:=@]*$/;
const STATES = ['out', 'member', 'leaving'] as const;

/** What a label records of one leg's copy of the log. */
export interface ListedLeg {
  readonly id: string;
  /** A member has every acknowledged write of the log. So has a leaving leg, until the epoch is settled. */
  readonly state: (typeof STATES)[number];
  /** The leg's own label is known to have this epoch at least. */
  readonly epoch: number;
}

/** Ids and tags are hexadecimal. */
export interface Label extends Layout {
  readonly mirror: string;
  /** The id of this disk. */
  readonly leg: string;
  readonly name: string;
  readonly isClustered: boolean;
  /** Space of this leg that was never written is not known to read as zeros. */
  readonly hasOldData: boolean;
  readonly sequence: number;
  /** Counts the starts, stops and changes of members. 0: a new leg that has never been a member. */
  readonly epoch: number;
  /** The last epoch that reached all its members. Nothing was acknowledged in a later one. */
  readonly settled: number;
  /** A random tag for each epoch, the newest first. They tell two histories with the same numbers apart. */
  readonly tags: readonly string[];
  /** Tags that have left {@link tags}, of the last epochs of legs that are out. The newest first. */
  readonly keptTags?: readonly { readonly epoch: number; readonly tag: string }[];
  readonly legs: readonly ListedLeg[];
  /**
   * The daemon of this epoch lets no first write reach a leg whose copy is out. So this leg's copy knows all regions
   * that it has data in, even if the mirror went on without it. An older program clears this.
   */
  readonly guardsFirstWrites?: boolean;
  /**
   * The witness, which records each leg that leaves: {@link witnessDevice}, or the machine that keeps a file.
   */
  readonly witness: string | null;
  /** The first epoch of that witness. */
  readonly witnessSince: number;
  readonly witnessDevice: string | null;
  /** The machine that has the mirror up. */
  readonly owner: { readonly id: string; readonly name: string } | null;
  /** The cluster that may start a clustered mirror: {@link clusterInLabel}. Absent or empty: any. */
  readonly cluster?: string;
  /** Digests of that cluster's first nodes. Absent or empty: its name alone counts. */
  readonly clusterNodes?: readonly number[];
}

export type LabelReading =
  | { readonly kind: 'label'; readonly label: Label; readonly slot: number }
  | { readonly kind: 'none' }
  | { readonly kind: 'damaged' }
  | { readonly kind: 'newer'; readonly version: number };

/** Decodes a disk's slots. A slot is null if it cannot be read. Never throws. */
export function readLabel(slots: readonly (Uint8Array | null)[]): LabelReading {
  const readings = slots.map((bytes, slot) => (bytes === null ? null : decodeSlot(bytes, slot)));
  const whole = readings.filter((reading) => reading?.kind === 'label');
  return (
    readings.find((reading) => reading?.kind === 'newer') ??
    whole.sort((a, b) => b.label.sequence - a.label.sequence)[0] ??
    readings.find((reading) => reading?.kind === 'damaged') ?? { kind: 'none' }
  );
}

function decodeSlot(bytes: Uint8Array, slot: number): LabelReading {
  if (bytes.byteLength < LABEL_BYTES || textAt(bytes, 0, MAGIC.length) !== MAGIC) return { kind: 'none' };
  const data = viewOf(bytes);
  if (data.getUint32(AT.crc, true) !== crc32(bytes, AT.version, LABEL_BYTES)) return { kind: 'damaged' };
  const version = data.getUint16(AT.version, true);
  if (version > LABEL_VERSION) return { kind: 'newer', version };
  const label = version === LABEL_VERSION ? decodeFields(bytes) : null;
  return label === null ? { kind: 'damaged' } : { kind: 'label', label, slot };
}

function decodeFields(bytes: Uint8Array): Label | null {
  const data = viewOf(bytes);
  const u32 = (at: number): number => data.getUint32(at, true);
  const idAt = (at: number): string | null => {
    const id = hexAt(bytes, at, ID_BYTES);
    return /^0+$/.test(id) ? null : id;
  };
  const [flags = 0, legCount = 0, tagCount = 0] = [AT.flags, AT.legCount, AT.tagCount].map((at) =>
    data.getUint16(at, true),
  );
  const [mirror, leg, owner] = [idAt(AT.mirror), idAt(AT.leg), idAt(AT.owner)];
  if (mirror === null || leg === null || legCount > LISTED_LEGS_MAX || flags > (CLUSTERED | OLD_DATA))
    return null;
  if (tagCount !== Math.min(u32(AT.epoch), TAGS_MAX) || u32(AT.settled) > u32(AT.epoch)) return null;
  const legs: ListedLeg[] = [];
  for (let at = AT.legs; legs.length < legCount; at += LISTED_BYTES) {
    const [id, state] = [idAt(at), STATES[u32(at + ID_BYTES + 4)]];
    if (id === null || state === undefined || legs.some((other) => other.id === id)) return null;
    legs.push({ id, state, epoch: u32(at + ID_BYTES) });
  }
  const cluster = printable(textAt(bytes, AT.cluster, CLUSTER_BYTES));
  const keptTags = Array.from({ length: KEPT_TAGS_MAX }, (_, i) => AT.keptTags + i * KEPT_BYTES)
    .map((at) => ({ epoch: u32(at), tag: hexAt(bytes, at + 4, TAG_BYTES) }))
    .filter(({ epoch }) => epoch > 0);
  const clusterNodes = Array.from({ length: CLUSTER_NODES_MAX }, (_, i) =>
    u32(AT.clusterNodes + 4 * i),
  ).filter((node) => node !== 0);
  const label: Label = {
    ...(clusterNodes.length === 0 ? {} : { clusterNodes }),
    ...(cluster === '' ? {} : { cluster }),
    ...(keptTags.length === 0 ? {} : { keptTags }),
    ...((data.getUint8(AT.epochFlags) & GUARDS_FIRST_WRITES) === 0 ? {} : { guardsFirstWrites: true }),
    mirror,
    leg,
    name: textAt(bytes, AT.name, NAME_BYTES),
    isClustered: (flags & CLUSTERED) !== 0,
    hasOldData: (flags & OLD_DATA) !== 0,
    dataOffsetSectors: Number(data.getBigUint64(AT.dataOffset, true)),
    lengthSectors: Number(data.getBigUint64(AT.length, true)),
    regionSectors: u32(AT.regionSize),
    sequence: u32(AT.sequence),
    epoch: u32(AT.epoch),
    settled: u32(AT.settled),
    tags: Array.from({ length: tagCount }, (_, i) => hexAt(bytes, AT.tags + i * TAG_BYTES, TAG_BYTES)),
    legs,
    witness: idAt(AT.witness),
    witnessSince: u32(AT.witnessSince),
    witnessDevice: idAt(AT.witnessDevice),
    owner:
      owner === null ? null : { id: owner, name: printable(textAt(bytes, AT.ownerName, OWNER_NAME_BYTES)) },
  };
  return isLayout(label) && NAME.test(label.name) ? label : null;
}

/** Fills the first {@link LABEL_BYTES} of `target`. */
export function encodeLabel(target: Uint8Array, label: Label): void {
  const data = viewOf(target);
  target.fill(0, 0, LABEL_BYTES);
  putText(target, 0, MAGIC.length, MAGIC);
  data.setUint16(AT.version, LABEL_VERSION, true);
  data.setUint16(AT.flags, (label.isClustered ? CLUSTERED : 0) | (label.hasOldData ? OLD_DATA : 0), true);
  for (const key of ['mirror', 'leg', 'witness', 'witnessDevice'] as const)
    putHex(target, AT[key], label[key] ?? '');
  for (const key of ['sequence', 'epoch', 'settled', 'witnessSince'] as const)
    data.setUint32(AT[key], label[key], true);
  data.setBigUint64(AT.dataOffset, BigInt(label.dataOffsetSectors), true);
  data.setBigUint64(AT.length, BigInt(label.lengthSectors), true);
  data.setUint32(AT.regionSize, label.regionSectors, true);
  data.setUint16(AT.legCount, label.legs.length, true);
  data.setUint16(AT.tagCount, label.tags.length, true);
  putHex(target, AT.owner, label.owner?.id ?? '');
  putText(target, AT.ownerName, OWNER_NAME_BYTES, printable(label.owner?.name ?? ''));
  putText(target, AT.name, NAME_BYTES, label.name);
  data.setUint8(AT.epochFlags, label.guardsFirstWrites === true ? GUARDS_FIRST_WRITES : 0);
  putText(target, AT.cluster, CLUSTER_BYTES, label.cluster ?? '');
  for (const [i, node] of (label.clusterNodes ?? []).entries())
    data.setUint32(AT.clusterNodes + 4 * i, node, true);
  for (const [i, { epoch, tag }] of (label.keptTags ?? []).entries()) {
    data.setUint32(AT.keptTags + i * KEPT_BYTES, epoch, true);
    putHex(target, AT.keptTags + i * KEPT_BYTES + 4, tag);
  }
  for (const [i, { id, epoch, state }] of label.legs.entries()) {
    const at = AT.legs + i * LISTED_BYTES;
    putHex(target, at, id);
    data.setUint32(at + ID_BYTES, epoch, true);
    data.setUint32(at + ID_BYTES + 4, STATES.indexOf(state), true);
  }
  putHex(target, AT.tags, label.tags.join(''));
  data.setUint32(AT.crc, crc32(target, AT.version, LABEL_BYTES), true);
}

/** Whether this is the label of a witness, which holds no data. */
export const isWitness = ({ leg, witnessDevice }: Label): boolean => leg === witnessDevice;

/** A cluster's name as a label has it. */
export const clusterInLabel = (name: string): string => printable(name).slice(0, CLUSTER_BYTES);

const viewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, LABEL_BYTES);

const printable = (text: string): string => text.replace(/[^\x20-\x7e]/g, '?');

const bufferAt = (bytes: Uint8Array, at: number, length: number): Buffer =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).subarray(at, at + length);

function hexAt(bytes: Uint8Array, at: number, length: number): string {
  return bufferAt(bytes, at, length).toString('hex');
}

function putHex(target: Uint8Array, at: number, hex: string): void {
  for (let i = 0; 2 * i < hex.length; i++) target[at + i] = Number.parseInt(hex.slice(2 * i, 2 * i + 2), 16);
}

function textAt(bytes: Uint8Array, at: number, length: number): string {
  return bufferAt(bytes, at, length).toString('latin1').split('\0', 1)[0] as string;
}

function putText(target: Uint8Array, at: number, length: number, text: string): void {
  for (let i = 0; i < Math.min(text.length, length); i++) target[at + i] = text.charCodeAt(i);
}
