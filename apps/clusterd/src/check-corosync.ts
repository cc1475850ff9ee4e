/**
 * ECONNREFUSED (asm-generic/errno.h). The daemon answers CTR of a clustered log with it if there is no
 * cluster.
 */
const ECONNREFUSED = 111;

/** A group that is never joined: to open it shows whether corosync runs and lets this process in. */
const NO_GROUP = 'dmlog';

/**
 * Rejects if corosync cannot be reached or, with `needsQuorum`, if this node has no quorum. The error has a
 * positive `errno` and says what to do. The first call loads the binding.
 */
export async function checkCorosync(needsQuorum = false): Promise<void> {
  try {
    const { openCpg } = await import('corosync-cpg-napi');
    const group = await openCpg({ group: NO_GROUP, handlers: { deliver() {}, died() {} } });
    try {
      if (!group.hasQuorum) {
        throw new Error(
          'corosync has no quorum provider: configure corosync_votequorum, see corosync.conf(5)',
        );
      }
      const ring = needsQuorum ? await group.quorum() : undefined;
      if (ring?.quorate === false) throw new Error(noQuorum(ring.nodes));
    } finally {
      await group.close();
    }
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw Object.assign(new Error(`clustered logs need corosync: ${reason}`, { cause }), {
      errno: ECONNREFUSED,
    });
  }
}

function noQuorum(nodes: readonly number[]): string {
  return (
    `this node has no quorum (it reaches ${nodes.length === 1 ? 'no other node' : `nodes ${nodes.join(', ')}`}), and a mirror made now would wait in the kernel, out of reach of any signal. ` +
    'Start the other nodes and try again when corosync-quorumtool says "Quorate: Yes". If they are switched off for certain, and stay so: corosync-quorumtool -e 1'
  );
}
