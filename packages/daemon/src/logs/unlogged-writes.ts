import type { DiskLog } from '@dmlog/log';
import type { LabelledLegs } from '../devices/opened-store.js';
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
 * then writes regions whose marks the log could not store, and those marks were lost with the runtime state.
 */
export function checkForUnloggedWrites(table: TableWithoutState): EndCheck<boolean> {
  const { disk, labelled, reply, whenServed } = table;
  const isDue = (): boolean =>
    disk.state === 'live' && !disk.marksUnknown && labelled?.afterFailedFlush === 'fails';
  const check: EndCheck<boolean> = new EndCheck({
    isDue,
    check: () => hasTakenAllWrites(table).catch(() => false),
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

async function hasTakenAllWrites({ uuid, probe }: TableWithoutState): Promise<boolean> {
  const [leg] = probe ? await findLegHealth(probe.ask, uuid) : [];
  return leg?.health === 'A' || leg?.health === 'R';
}
