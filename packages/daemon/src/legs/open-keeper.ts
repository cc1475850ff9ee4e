import type { Dmsetup } from '@dmlog/device-mapper';
import type { Logger } from '../base/logging.js';
import { DmsetupShell } from '../device/dmsetup-shell.js';
import { dmsetupOnThread } from '../device/dmsetup-thread.js';
import type { TableLock } from '../device/table-lock.js';
import { DAEMON_TABLE_LOCK } from './in-turn.js';
import { LegKeeper } from './keeper.js';
import { SEARCH } from './search.js';

/** `dmsetup`: instead of the program. */
export function openLegKeeper(
  { dmsetup, tableLock }: { readonly dmsetup?: Dmsetup; readonly tableLock?: TableLock },
  logger: Logger,
): LegKeeper {
  if (dmsetup !== undefined) return new LegKeeper(dmsetup, logger, SEARCH, { lock: tableLock });
  const [shell, questions] = [new DmsetupShell(), new DmsetupShell()];
  const beside = { ask: questions.run, act: dmsetupOnThread };
  return new LegKeeper(shell.run, logger, SEARCH, {
    beside,
    shells: [shell, questions],
    lock: DAEMON_TABLE_LOCK,
  });
}
