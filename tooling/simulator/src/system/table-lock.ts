/** In the place of the lock of tables, where the daemon takes it for a labelled mirror. */
import type { TableLock } from '@dmlog/mirrors/internal';
import { labelledSystem } from './system.js';

export const openTableLock = (): TableLock => () => labelledSystem().lockTables();

/** What this file does not replace is the real thing. */
export * from '@dmlog/mirrors/internal';
