/** What is wrong with the reads of a mirror, in the words that status, events and doctor share. */
import type { DeviceTrouble } from '../legs/troubles.js';
import type { LogStatus } from '../status/schema.js';

/** @param word the mirror as the operator types it. */
export function readTroubles(log: LogStatus, word = log.dmName ?? '<mirror>'): DeviceTrouble[] {
  const { reads } = log;
  if (reads === undefined || log.state !== 'live') return [];
  const name = log.dmName === null ? log.uuid : `${log.dmName} (${log.uuid})`;
  const found = reads.repairs.flatMap(({ leg, isRunning, lostSectors, firstLostSector }): DeviceTrouble[] => {
    if (lostSectors > 0) {
      const what = `no leg of ${name} can read ${lostSectors} sectors, from sector ${firstLostSector} on`;
      const advice = 'write them anew through the mirror, from a backup if you can';
      return [{ code: 'sectors-lost', isBad: true, what, advice }];
    }
    const what = `leg ${leg} of ${name} has failed a read, and the daemon looks for its bad sectors`;
    const advice = `look at that disk's health; if it is failing: dmlogctl leg replace ${word} <old> <new>`;
    return isRunning ? [{ code: 'leg-repair', isBad: false, what, advice }] : [];
  });
  if (reads.failure === undefined) return found;
  const what = `the daemon cannot change the read path of ${name}, so its I/O may wait: ${reads.failure}`;
  return [
    ...found,
    { code: 'read-path', isBad: true, what, advice: "see the daemon's log and the kernel's" },
  ];
}
