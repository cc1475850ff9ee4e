import { outageWords } from '../cluster-log/words.js';
import { faultTroubles } from '../health/words.js';
import { type DeviceTrouble, deviceTroubles as localTroubles } from '../legs/troubles.js';
import { readTroubles } from '../read-path/troubles.js';
import type { LogStatus } from './schema.js';

/**
 * What a mirror lacks, local or clustered.
 *
 * @param word the mirror as the operator types it.
 */
export function deviceTroubles(log: LogStatus, word?: string): DeviceTrouble[] {
  return [...missingDevices(log, word), ...faultTroubles(log, word), ...readTroubles(log, word)];
}

function missingDevices(log: LogStatus, word?: string): DeviceTrouble[] {
  const outage = log.cluster?.logOutage;
  if (outage == null) return localTroubles(log, word);
  const { what, advice } = outageWords(outage);
  const name = log.dmName === null ? log.uuid : `${log.dmName} (${log.uuid})`;
  return [
    ...localTroubles({ ...log, failedLog: undefined }, word),
    { code: 'log-missing', isBad: outage.state !== 'noted', what: `${name} ${what}`, advice },
  ];
}
