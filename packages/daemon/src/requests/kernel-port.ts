/** Netlink port of the kernel. Requests of user processes come from other ports. */
export const KERNEL_PORT = 0;
