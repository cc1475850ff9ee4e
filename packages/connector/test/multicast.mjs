/** The destination is a mask (bit 6 is group 7); joining takes a number. */
const GROUPS = 1 << 6;

/**
 * Sends a request to the connector's group. Netlink then hands it to port 0 as well, and reports that this
 * network namespace has no such port.
 *
 * @param {import('netlink').RawNetlinkSocket} socket
 * @param {Uint8Array} bytes
 * @param {() => void} [onSent]
 * @returns {void}
 */
export function multicast(socket, bytes, onSent) {
  socket.send(bytes, { groups: GROUPS }, (error) => {
    if (error && !error.message.includes('connection refused')) throw error;
    onSent?.();
  });
}
