import { hasLostWrites } from '@dmlog/device-mapper';
import type { DiskLog } from '@dmlog/log';
import type { LabelledLegs } from '../devices/opened-store.js';
import { guardsMarks } from '../devices/table-permits.js';
import { findLegHealth } from '../failover/tables.js';
import { EndCheck, STATUS_MS_MAX } from '../leg-health/end-check.js';
import type { SurvivorProbe } from '../local-failover/survivor-check.js';
import type { LateAnswers } from '../requests/served.js';

export interface LoneTable {
  readonly uuid: string;
  /** Absent: the legs' letters cannot be read. */
  readonly probe: SurvivorProbe | undefined;
}

export interface TableWithoutState extends LoneTable, Pick<LateAnswers, 'reply' | 'whenServed'> {
  readonly disk: DiskLog;
  readonly labelled: LabelledLegs | undefined;
}

/**
 * Makes all regions dirty when the table of a lone labelled leg ends, if that leg may have failed an fsync. The kernel
 * then writes regions whose marks the log could not store. An older daemon kept those marks only in its runtime state.
 */
export function checkForUnloggedWrites(table: TableWithoutState): EndCheck<boolean> {
  const { disk, labelled, reply, whenServed } = table;
  const isDue = (): boolean =>
    disk.state === 'live' &&
    !disk.marksUnknown &&
    labelled?.afterFailedFlush === 'fails' &&
    !guardsMarks(disk.parameters.permit);
  const check: EndCheck<boolean> = new EndCheck({
    isDue,
    check: () => mayHaveFailedFsync(table),
    record: () => {
      if (isDue() && check.result?.found !== false) disk.doubtMarks();
      return null;
    },
    msMax: STATUS_MS_MAX,
    reply,
    whenServed,
  });
  return check;
}

/**
 * Whether both the leg and its stand-in may have failed a write or an fsync. If the leg fails first, unmarked writes go
 * to the stand-in, and fail (fail_mirror). Never rejects.
 */
export async function mayHaveFailedFsync({ uuid, probe }: LoneTable): Promise<boolean> {
  const legs = probe ? await findLegHealth(probe.ask, uuid).catch(() => []) : [];
  return legs.every(hasLostWrites);
}
