import { DeviceError } from '@dmlog/block-device';
import { LostWritesError } from '@dmlog/block-device/internal';
import type { RecordedLeg } from '@dmlog/log';
import type { MirrorFailures } from '../../src/local-failover/watched-mirror.js';

export const mirror = (legs: string, features = ' 1 handle_errors') =>
  `0 16384 mirror userspace 4 LVM-m disk 254:3 1024 ${legs}${features}`;

/** Answers as dmsetup does for one live mirror `m`, and remembers what it was told to change. */
export class Machine {
  line = mirror('2 4008:0 0 4008:16 64');
  letters = 'AA';
  /** A table that was loaded by another process, and not resumed. */
  waiting: string | null = null;
  /** The mirror's device is open: it cannot be removed. */
  isOpen = false;
  isThere = true;
  readonly did: string[] = [];
  onLoad: () => void = () => {};
  onResume: () => void = () => {};

  readonly run = async (args: readonly string[], input = ''): Promise<string> => {
    const [command, name] = args;
    if (args.includes('--inactive')) return `${this.waiting ?? ''}\n`;
    if (command === 'table') return args.length === 1 ? `m: ${this.line}\n` : `${this.line}\n`;
    if (command === 'status') {
      const legs = [...this.line.matchAll(/(?<= )(4008:\d+)(?= )/g)].map(([number]) => number);
      return `0 16384 mirror ${legs.length} ${legs.join(' ')} 15/16 1 ${this.letters} 3 disk 254:3 A\n`;
    }
    if (command === 'info') {
      if (!this.isThere) throw new Error('Device does not exist.');
      if (args.includes('major,minor')) return '254:9\n';
      if (args.includes('uuid')) return '\n';
      return this.waiting === null ? 'L--w\n' : 'LI-w\n';
    }
    this.did.push([...args, input.trim()].join(' ').trim());
    if (command === 'load') {
      this.onLoad();
      this.line = input.trim();
    }
    if (command === 'clear') this.waiting = null;
    if (command === 'resume') this.onResume();
    if (command === 'remove' && name === 'm') {
      if (this.isOpen) throw new Error('Device or resource busy');
      this.isThere = false;
    }
    return '';
  };
}

/** No host has a device of this number: the daemon opens legs to probe them. */
export const leg = (n: number, more: Partial<RecordedLeg> = {}): RecordedLeg => ({
  identity: `${n + 1}`.repeat(32),
  deviceNumber: `4008:${16 * n}`,
  sequence: n + 1,
  offsetSectors: 64 * n,
  name: `sd${'ab'[n]}`,
  staleSince: null,
  isNew: false,
  ...more,
});

/** For a mirror whose legs fail only by the kernel's letters, or in the failover's own tests. */
export function noFailures(): MirrorFailures {
  const unflushed: string[] = [];
  return {
    unsound: unflushed,
    all: [],
    unflushed,
    add: () => {},
    addLostCaches: (deviceNumbers) => void unflushed.push(...deviceNumbers),
    flushBegins: () => {},
    keepUnreadable: () => false,
    settle: () => {},
    settleUnread: () => {},
  };
}

/** How a leg fails a flush. */
export const lostWrites = (): Error =>
  new LostWritesError([], new DeviceError('ERR_LEG_FLUSH', 'a leg', 'EIO'));
