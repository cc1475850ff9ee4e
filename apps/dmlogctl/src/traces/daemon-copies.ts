import { decodeReply, decodeRequest, Errno, RequestType } from '@dmlog/protocol';

/** Requests whose answers depend on which regions were copied. */
const OF_RESYNC: readonly number[] = [
  RequestType.IN_SYNC,
  RequestType.IS_CLEAN,
  RequestType.GET_RESYNC_WORK,
  RequestType.GET_SYNC_COUNT,
  RequestType.IS_REMOTE_RECOVERING,
];

function offersWork(bytes: Uint8Array): boolean | null {
  const reply = decodeReply(bytes);
  return reply.kind === 'full' && reply.error === 0
    ? reply.data.subarray(0, 8).some((byte) => byte !== 0)
    : null;
}

/**
 * Finds the logs of a trace whose daemon did the resync instead of the kernel. Its own copies are not in the
 * trace, so no replay can know how far they were. Pure.
 */
export class DaemonCopies {
  readonly uuids = new Set<string>();

  /** Whether the recorded answer to this request cannot be compared with the replayed one. */
  hides(frame: Uint8Array, replayed: Uint8Array | undefined, recorded: Uint8Array | undefined): boolean {
    if (replayed === undefined || recorded === undefined) return false;
    const { type, uuid } = decodeRequest(frame);
    if (
      type === RequestType.GET_RESYNC_WORK &&
      offersWork(replayed) === true &&
      offersWork(recorded) === false
    )
      this.uuids.add(uuid);
    if (!this.uuids.has(uuid)) return false;
    const reply = decodeReply(recorded);
    return OF_RESYNC.includes(type) || (reply.kind === 'ack' && reply.errno === Errno.EAGAIN);
  }
}
