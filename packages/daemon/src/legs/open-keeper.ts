import type { Dmsetup } from '@dmlog/device-mapper';
import type { Logger } from '../base/logging.js';
import { DmsetupShell } from '../device/dmsetup-shell.js';
import { dmsetupOnThread } from '../device/dmsetup-thread.js';
import type { TableLock } from '../device/table-lock.js';
import { DAEMON_TABLE_LOCK } from './in-turn.js';
import { LegKeeper } from './keeper.js';
import { SEARCH } from './search.js';

/** `dmsetup`: instead of the program. With an `openStore` the devices are not the system's, and are not tried. */
export function openLegKeeper(
  {
    dmsetup,
    tableLock,
    openStore,
  }: { readonly dmsetup?: Dmsetup; readonly tableLock?: TableLock; readonly openStore?: unknown },
  logger: Logger,
): LegKeeper {
  const search = openStore === undefined ? SEARCH : { ...SEARCH, fails: async () => false };
  if (dmsetup !== undefined) return new LegKeeper(dmsetup, logger, search, { lock: tableLock });
  const [shell, questions] = [new DmsetupShell(), new DmsetupShell()];
  const beside = { ask: questions.run, act: dmsetupOnThread };
  return new LegKeeper(shell.run, logger, search, {
    beside,
    shells: [shell, questions],
    lock: DAEMON_TABLE_LOCK,
  });
}
