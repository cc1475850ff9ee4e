/**
 * Serves requests while a made-up /proc/meminfo says enough, too little, and enough again: node scarcity.mjs.
 * Prints a line for each, with the priorities and policies that threads of this process have; `errno <n>`
 * where it may not have real-time priority.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { RawNetlinkSocket } from 'netlink';
import { multicast } from './multicast.mjs';

const require = createRequire(import.meta.url);
const addon = require(`../prebuilds/linux-${process.arch}/dmlog_connector.node`);
const LEAST_KIB = 16_384;
const HOLD_NS = 50e6;
/** Changes of memory, each of which some request must bring about. */
const ROUNDS_MAX = 2000;

const directory = mkdtempSync(join(tmpdir(), 'dmlog-'));
process.on('exit', () => rmSync(directory, { recursive: true }));
const meminfo = join(directory, 'meminfo');
const available = (kib) =>
  writeFileSync(meminfo, `MemTotal:  8000000 kB\nMemFree:  100 kB\nMemAvailable:  ${kib} kB\n`);

/** proc(5): rt_priority and policy are the 40th and 41st field, the third comes after the name. */
const scheduling = (thread) =>
  readFileSync(`/proc/self/task/${thread}/stat`, 'latin1').split(') ')[1].split(' ').slice(37, 39).join(' ');
const look = () => [...new Set(readdirSync('/proc/self/task').map(scheduling))].join(', ');

available(LEAST_KIB);
const handle = addon.open(
  new ArrayBuffer(32 * 1024),
  new ArrayBuffer(480),
  7,
  1 << 20,
  true,
  0,
  () => {},
  () => {},
);
const errno = addon.guard(handle, meminfo, LEAST_KIB, HOLD_NS);
if (errno !== 0) {
  console.log(`errno ${errno}`);
  process.exit();
}
addon.start(handle);
const socket = new RawNetlinkSocket(11, { messagePeeking: false });
let last = '';
for (const kib of [LEAST_KIB, LEAST_KIB - 1, LEAST_KIB]) {
  available(kib);
  for (let round = 0; round < ROUNDS_MAX; round++) {
    multicast(socket, Buffer.alloc(204));
    await pause(5);
    if (look() !== last) break;
  }
  last = look();
  console.log(last);
}
process.exit();
