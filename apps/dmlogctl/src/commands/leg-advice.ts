import { formatBytes, type LogStatus, missingOf, SECTOR_BYTES, sinceWhen } from '@dmlog/daemon';
import { shellWord } from '../shell-line.js';
import type { MirrorView } from './live-mirrors.js';
import { nameOf } from './named-logs.js';

/** The operator fills in the old disk: by now its kernel name may belong to another device. */
const replaceCommand = (mirror: string | null): string =>
  `dmlogctl leg replace ${mirror === null ? '<mirror>' : shellWord(mirror)} <old> <new>`;

/** How to replace a dead disk of this mirror. `leg replace` refuses clustered mirrors. */
export function replaceAdvice({ name, uuid }: MirrorView, logs: readonly LogStatus[]): string {
  const isClustered = logs.some((log) => log.uuid === uuid && log.cluster !== undefined);
  return isClustered
    ? 'if the disk is dead: take the mirror down on all nodes, and bring it up with a new disk as its last leg'
    : `if the disk is dead: ${replaceCommand(name)}`;
}

/** What to do for a mirror that goes on without a leg. Null: its name is unknown. */
export const missingAdvice = (mirror: string | null): string =>
  `the daemon takes the leg back when it reads and writes again, and copies what it missed; if the disk is dead: ${replaceCommand(mirror)}`;

/** The live mirrors that go on without a leg. The kernel's letters do not show such a leg. */
export function missingTroubles(
  logs: readonly LogStatus[],
  mirrors: readonly MirrorView[],
): { readonly what: string; readonly advice: string }[] {
  return logs.flatMap((log) => {
    const missing = missingOf(log);
    if (missing.length === 0 || log.state !== 'live') return [];
    const dmName = log.dmName ?? mirrors.find(({ uuid }) => uuid === log.uuid)?.name ?? null;
    const lacks = formatBytes(log.dirtyCount * log.regionSizeSectors * SECTOR_BYTES);
    return {
      what: `${nameOf({ ...log, dmName })} goes on without ${missing.map(sinceWhen).join(' and ')}, which lacks up to ${lacks}`,
      advice: missingAdvice(dmName),
    };
  });
}
