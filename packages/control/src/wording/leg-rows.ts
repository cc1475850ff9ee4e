/** The table of legs that `top` and the page share. */

import { formatBytes, SECTOR_BYTES } from '@dmlog/base';
import type { Condition } from '../status/condition.js';
import type { LegStatus } from '../status/legs.js';
import { formatTime, knowsRegions, regionsLacked, repairsOf } from '../status/log-facts.js';
import type { LogStatus, RepairStatus } from '../status/schema.js';
import type { Column } from './columns.js';

/** A leg of the live table, as `dmsetup status` has it. */
interface KernelLeg {
  /** `major:minor` */
  readonly device: string;
  readonly path: string | null;
  /** The kernel's letter. */
  readonly health: string;
}

export interface LegRow {
  readonly log: LogStatus;
  readonly name: string;
  readonly condition: Condition;
  /** The most bytes that it lacks. Null: that is not known. */
  readonly lackedBytes: number | null;
  /** Since when it lacks data, ISO 8601. */
  readonly staleSince: string | null;
  /** Null: the daemon does not see the mirror's read errors, as it has no direct reads. */
  readonly repairedSectors: number | null;
}

const FAILED: Condition = { level: 'bad', text: 'failed' };
const BY_STATE: Readonly<Record<LegStatus['state'], Condition>> = {
  complete: { level: 'good', text: 'complete' },
  copying: { level: 'busy', text: 'copying' },
  missing: { level: 'bad', text: 'missing' },
};

/**
 * The legs of a mirror, by name.
 *
 * @param kernelLegs empty if the kernel was not asked. It names the legs of a log that has no record of them.
 */
export function legRowsOf(log: LogStatus, kernelLegs: readonly KernelLeg[] = []): LegRow[] {
  // A table that is only loaded has no legs in use.
  if (log.state === 'constructed') return [];
  const rows =
    log.legs?.map((leg) => recordedRow(log, leg, kernelLegs)) ?? kernelLegs.map((leg) => kernelRow(log, leg));
  return rows.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}

function recordedRow(log: LogStatus, leg: LegStatus, kernelLegs: readonly KernelLeg[]): LegRow {
  const name = leg.name || leg.deviceNumber || '?';
  const repair = repairsOf(log).find((each) => each.leg === name || each.leg === leg.deviceNumber);
  // The number of a missing leg may be another disk's by now.
  const trouble = leg.state === 'missing' ? null : troubleOf(log, leg, kernelLegs);
  const isKnown = trouble === null && knowsRegions(log);
  return {
    log,
    name,
    condition: trouble ?? repairCondition(leg, repair) ?? BY_STATE[leg.state],
    lackedBytes: isKnown ? regionsLacked(log, leg) * log.regionSizeSectors * SECTOR_BYTES : null,
    staleSince: leg.staleSince,
    repairedSectors: repair?.repairedSectors ?? 0,
  };
}

/** A fault of a leg in the table that the record does not show. */
function troubleOf(log: LogStatus, leg: LegStatus, kernelLegs: readonly KernelLeg[]): Condition | null {
  const fault = log.deviceFaults?.find(({ role, device }) => role === 'leg' && device === leg.deviceNumber);
  if (fault !== undefined) return { level: 'bad', text: fault.kind };
  const letter = kernelLegs.find(({ device }) => device === leg.deviceNumber)?.health;
  if (letter !== undefined) return letter === 'A' ? null : FAILED;
  // Some leg has failed, and only the kernel knows which. It never drops the last one.
  const isAlone = log.legs?.filter(({ state }) => state !== 'missing').length === 1;
  return log.legFailures > 0 && !isAlone ? { level: 'bad', text: 'may have failed' } : null;
}

function repairCondition({ state }: LegStatus, repair: RepairStatus | undefined): Condition | null {
  if (repair === undefined || state !== 'complete') return null;
  if (repair.lostSectors > 0) return { level: 'bad', text: `${repair.lostSectors} sectors lost` };
  return repair.isRunning ? { level: 'busy', text: 'repairing' } : null;
}

const kernelRow = (log: LogStatus, { device, path, health }: KernelLeg): LegRow => ({
  log,
  name: path?.replace(/^.*\//, '') ?? device,
  condition: health === 'A' ? { level: 'good', text: 'alive' } : FAILED,
  lackedBytes: null,
  staleSince: null,
  repairedSectors: null,
});

function lacksCell({ lackedBytes, condition }: LegRow): string {
  if (lackedBytes === null) return '-';
  if (lackedBytes === 0) return 'nothing';
  return `${condition === BY_STATE.missing ? 'up to ' : ''}${formatBytes(lackedBytes)}`;
}

export const COLUMNS_OF_LEGS = {
  mirror: { title: 'MIRROR', cell: ({ log }) => log.dmName ?? log.uuid },
  leg: { title: 'LEG', cell: ({ name }) => name },
  state: {
    title: 'STATE',
    cell: ({ condition }) => condition.text,
    level: ({ condition }) => condition.level,
  },
  lacks: { title: 'LACKS', cell: lacksCell },
  repaired: { title: 'REPAIRED SECTORS', cell: ({ repairedSectors }) => String(repairedSectors ?? '-') },
  since: {
    title: 'STALE SINCE',
    cell: ({ staleSince }) => (staleSince === null ? '-' : formatTime(staleSince)),
  },
} as const satisfies Record<string, Column<LegRow>>;
