/**
 * A leg as the kernel sees it (device_status_char in drivers/md/dm-raid1.c): `A` alive, `D` a write failed,
 * `F` a flush failed, `S` a region could not be copied to it, `R` a read failed, `U` another failure.
 */
export type LegHealth = 'A' | 'D' | 'F' | 'S' | 'R' | 'U';

/** A leg as `dmsetup status` reports it. */
export interface MirrorLeg {
  /** `major:minor` */
  readonly device: string;
  readonly health: LegHealth;
}

/** One mirror as `dmsetup status` reports it. */
export interface MirrorStatus {
  readonly start: string;
  readonly lengthSectors: string;
  readonly inSync: number;
  readonly regions: number;
  readonly legs: readonly MirrorLeg[];
  readonly log: LogHealth;
}

/** The log's part of a mirror's status. */
export interface LogHealth {
  /** `core`, `disk`, …; `COM_FAILURE` where the kernel got no answer of the daemon. */
  readonly type: string;
  /** The device in use, `major:minor`; null for logs in memory. */
  readonly device: string | null;
  /** `A` alive, `D` device failed, `F` flush failed; null for logs in memory. */
  readonly health: string | null;
}

/**
 * `0 32768 mirror 2 98:0 98:16 32/32 1 AA 3 disk 98:32 A` (mirror_status in dm-raid1.c); null for the line of
 * another target.
 */
export function parseMirrorStatus(line: string): MirrorStatus | null {
  const [start, lengthSectors, target, count, ...args] = line.trim().split(/\s+/);
  const n = Number(count);
  if (target !== 'mirror' || start === undefined || lengthSectors === undefined || !(n >= 1)) return null;
  const devices = args.slice(0, n);
  const [, inSync, regions] = /^(\d+)\/(\d+)$/.exec(args[n] ?? '') ?? [];
  const letters = args[n + 2] ?? '';
  if (inSync === undefined || regions === undefined || letters.length !== n) return null;
  const legs = devices.map((device, i) => ({ device, health: letters[i] as LegHealth }));
  // "<number of words> <type> [<device> <health>]"; without an answer of the daemon: "userspace
  // 1 COM_FAILURE".
  const [, type = '', device = null, health = null] = args.slice(n + 3);
  const log = type === '1' ? { type: device ?? '', device: null, health: null } : { type, device, health };
  return { start, lengthSectors, inSync: Number(inSync), regions: Number(regions), legs, log };
}

/** What each letter of a leg means. */
export const LEG_HEALTH_TEXTS: Readonly<Record<LegHealth, string>> = {
  A: 'alive',
  D: 'a write failed',
  F: 'a flush failed',
  S: 'a region could not be copied to it',
  R: 'a read failed',
  U: 'failed',
};

/** Whether the leg may lack data that the mirror has acknowledged. */
export const hasLostWrites = ({ health }: Pick<MirrorLeg, 'health'>): boolean =>
  health === 'D' || health === 'F';
