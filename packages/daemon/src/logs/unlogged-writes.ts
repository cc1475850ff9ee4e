import type { DiskLog } from '@dmlog/log';
import type { LabelledLegs } from '../devices/opened-store.js';
import { guardsMarks } from '../devices/table-permits.js';
import { findLegHealth } from '../failover/tables.js';
import { EndCheck, STATUS_MS_MAX } from '../leg-health/end-check.js';
import type { SurvivorProbe } from '../local-failover/survivor-check.js';
import type { LateAnswers } from '../requests/served.js';

export interface TableWithoutState extends Pick<LateAnswers, 'reply' | 'whenServed'> {
  readonly uuid: string;
  readonly disk: DiskLog;
  readonly labelled: LabelledLegs | undefined;
  /** Absent: the legs' letters cannot be read. */
  readonly probe: SurvivorProbe | undefined;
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
    check: () => hasTakenAllWrites(table),
    record: () => {
      if (isDue() && check.result?.found !== true) disk.doubtMarks();
      return null;
    },
    msMax: STATUS_MS_MAX,
    reply,
    whenServed,
  });
  return check;
}

/** Whether the letter of the first leg shows no failed write or fsync. Never rejects. */
async function hasTakenAllWrites({ uuid, probe }: TableWithoutState): Promise<boolean> {
  const [leg] = probe ? await findLegHealth(probe.ask, uuid).catch(() => []) : [];
  return leg?.health === 'A' || leg?.health === 'R';
}
