/** The messages about missing devices that status, top, the page and doctor share. */

import { formatBytes, SECTOR_BYTES } from '@dmlog/base';
import {
  missingCopiesOf,
  missingOf,
  regionsLacked,
  sinceWhen,
  staleLegsText,
  titleOf,
} from '../status/log-facts.js';
import type { LogCopyStatus, LogStatus } from '../status/schema.js';
import { type DeviceTrouble, LOG_IN_MEMORY, logAdvice, missingAdvice } from './advice.js';

/** A message names this many lost blocks. */
const BLOCKS_NAMED_MAX = 8;

/** @param argument the mirror as the operator types it. */
export function legTroubles(log: LogStatus, argument = log.dmName ?? '<mirror>'): DeviceTrouble[] {
  const name = titleOf(log);
  const waits = log.cluster?.legTrouble ?? null;
  const advice = 'repair the leg, or the path to it: I/O then resumes by itself';
  const found: DeviceTrouble[] =
    waits === null ? [] : [{ code: 'io-waits', isBad: true, what: `I/O of ${name} waits: ${waits}`, advice }];
  if (log.state !== 'live') return found;
  const sizeOf = (regions: number): string => formatBytes(regions * log.regionSizeSectors * SECTOR_BYTES);
  const missing = missingOf(log).map(sinceWhen).join(' and ');
  const copying = (log.legs ?? []).filter(({ state }) => state === 'copying');
  if (missing !== '') {
    const lacks = sizeOf(regionsLacked(log, { state: 'missing' }));
    const what = `${name} has been running without ${missing}: up to ${lacks} will have to be resynced`;
    found.push({ code: 'leg-missing', isBad: true, what, advice: missingAdvice(argument) });
  }
  if (log.failedLog !== undefined)
    found.push({
      code: 'log-missing',
      isBad: true,
      what: `${name} ${withoutLog(log.failedLog)}`,
      advice: logAdvice(argument),
    });
  for (const copy of missingCopiesOf(log)) found.push(copyTrouble(copy, name, argument));
  if (log.copyFailure !== undefined && log.inSyncCount < log.regionCount)
    found.push({
      code: 'copy-failed',
      isBad: true,
      what: `the resync of ${name} has stopped: ${log.copyFailure}`,
      advice: `repair the leg, or rewrite the unreadable sectors through the mirror; then: dmlogctl recover ${argument}`,
    });
  found.push(...lostBlockTroubles(log, argument));
  if (copying.length > 0 && log.inSyncCount < log.regionCount && log.legFailures === 0)
    found.push({
      code: 'rebuild',
      isBad: false,
      what: `${name} is rebuilding ${staleLegsText(copying)}: ${sizeOf(regionsLacked(log, { state: 'copying' }))} left to copy`,
      advice: `keep the first leg in place until the rebuild ends: dmlogctl wait ${argument}`,
    });
  return found;
}

/** @param argument the mirror as the operator types it. */
export function lostBlockTroubles(log: LogStatus, argument = log.dmName ?? '<mirror>'): DeviceTrouble[] {
  const { lostBlocks = [] } = log;
  if (lostBlocks.length === 0) return [];
  const named = lostBlocks
    .slice(0, BLOCKS_NAMED_MAX)
    .map(({ sector, sectors }) => `${sector} to ${sector + sectors - 1}`);
  const more = lostBlocks.length > named.length ? ', and more (dmlogctl status --json)' : '';
  const what = `${titleOf(log)} has lost sectors ${named.join(', ')}${more}: no complete leg could read them for a copy. Reads fail, or return what the rebuilt leg held before`;
  const advice = `rewrite them through the mirror, from a backup if you can; if their data is right or unused: dmlogctl recover ${argument} --forget-lost`;
  return [{ code: 'sectors-lost', isBad: true, what, advice }];
}

export function withoutLog({ device, since }: NonNullable<LogStatus['failedLog']>): string {
  const name = `its log device ${device}`.trim();
  return `has been running without ${sinceWhen({ name, deviceNumber: null, state: 'missing', staleSince: since })}: ${LOG_IN_MEMORY}`;
}

export const copyName = ({ name, id }: LogCopyStatus): string => `log device ${name || id}`;

export const copyTrouble = (copy: LogCopyStatus, mirror: string, argument: string): DeviceTrouble => ({
  code: 'log-copy-missing',
  isBad: true,
  what: `${mirror} has had no copy of its log on ${sinceWhen({ ...copy, name: copyName(copy), state: 'missing', staleSince: copy.since })}`,
  advice: `the daemon takes the device back when it works again; if it is dead: dmlogctl mirror log ${argument} <new device>`,
});
