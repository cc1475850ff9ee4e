import { readlinkSync } from 'node:fs';
import { describeUnless } from '@dmlog/config/describe-unless';

const networkOf = (pid: number): string => readlinkSync(`/proc/${pid}/ns/net`);

/** In a shared namespace test files would answer each other's requests, and flood a daemon of the host. */
export const describeSockets = describeUnless(
  process.platform === 'linux' && networkOf(process.pid) !== networkOf(process.ppid)
    ? null
    : 'real netlink sockets need Linux, and a network namespace from unshare: run the tests as root',
);
