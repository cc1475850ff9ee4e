import type { Machine } from './machine.js';

/**
 * The reference daemon. Debian has no package, so build it in lvm2's sources, and run it with
 * `LD_LIBRARY_PATH=libdm/ioctl`:
 *
 *     apt-get install libcpg-dev libaio-dev pkg-config
 *     ./configure --enable-cmirrord && make include libdm lib && make -C daemons/cmirrord
 */
export const CMIRRORD = process.env['DMLOG_CMIRRORD'];

/** Starts it, and returns when it hears the kernel. */
export async function startCmirrord(machine: Machine): Promise<{ stop(): Promise<void> }> {
  const daemon = await machine.start(`${CMIRRORD} -f`);
  // It says so to the system's log only: seen by a connector socket that is not the kernel's own.
  await machine.run(
    'for i in $(seq 300); do grep -qE "^[0-9a-f]+ 11 +[1-9]" /proc/net/netlink && exit; sleep 0.1; done; exit 1',
  );
  return {
    stop: async () => {
      daemon.kill('SIGTERM');
      await daemon.exited;
    },
  };
}
