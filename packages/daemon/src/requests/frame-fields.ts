import { FRAME_HEADER_BYTES, UUID_BYTES_MAX } from '@dmlog/protocol';

/**
 * Offsets of fields in a datagram, as in `FrameView` of @dmlog/protocol. Here they are read before, or
 * without, its checks.
 */
const OFFSETS = {
  connectorSeq: 24,
  connectorBytes: 32,
  luidLow: 36,
  luidHigh: 40,
  seq: 184,
  type: 188,
  region: 196,
} as const;
/** The uuid follows the headers of netlink and connector, and the luid. */
const UUID_OFFSET = 44;

/** Reads a field of the datagram at `offset`. Bytes past the end of `bytes` count as 0. */
export function u32(bytes: Uint8Array, offset: number, field: keyof typeof OFFSETS): number {
  return u32At(bytes, offset + OFFSETS[field]);
}

function u32At(bytes: Uint8Array, at: number): number {
  // An index past the end gives undefined, which these operators treat as 0.
  return (
    ((bytes[at] as number) |
      ((bytes[at + 1] as number) << 8) |
      ((bytes[at + 2] as number) << 16) |
      ((bytes[at + 3] as number) << 24)) >>>
    0
  );
}

/**
 * The number of the request that a reply answers. It stands in the body, or in the connector's header if
 * there is no body.
 */
export function seqOfReply(bytes: Uint8Array): number {
  const isAck = (u32At(bytes, OFFSETS.connectorBytes) & 0xffff) === 0;
  return u32At(bytes, isAck ? OFFSETS.connectorSeq : OFFSETS.seq);
}

/** The uuid of the request at `offset`, up to its NUL. */
export function uuidOf(bytes: Uint8Array, offset: number): string {
  const field = bytes.subarray(
    offset + UUID_OFFSET,
    offset + Math.min(FRAME_HEADER_BYTES, UUID_OFFSET + UUID_BYTES_MAX),
  );
  const end = field.indexOf(0);
  return String.fromCharCode(...(end < 0 ? field : field.subarray(0, end)));
}

/** Netlink port of the kernel. Requests of user processes come from other ports. */
export const KERNEL_PORT = 0;
