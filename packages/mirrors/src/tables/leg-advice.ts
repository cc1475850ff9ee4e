import { type DeviceTrouble, deviceTroubles, type LogStatus } from '@dmlog/control';
import { deadDiskAdvice } from '@dmlog/control/internal';
import { shellWord } from '../common/shell-line.js';
import type { MirrorView } from './live-mirrors.js';

/** How to replace a dead disk of this mirror. `leg replace` refuses some clustered mirrors. */
export function replaceAdvice({ name, uuid }: MirrorView, logs: readonly LogStatus[]): string {
  const isByHand = logs.some(
    (log) => log.uuid === uuid && log.cluster !== undefined && log.cluster.legsOff !== null,
  );
  return isByHand
    ? 'if the disk is dead: take the mirror down on all nodes, and bring it up with a new disk as its last leg'
    : deadDiskAdvice(shellWord(name));
}

/** A mirror as the operator types it. Null: its name is unknown. */
export const mirrorWord = (name: string | null): string => (name === null ? '<mirror>' : shellWord(name));

/** The devices that live mirrors lack, or copy to. The kernel's letters do not show those. */
export function missingTroubles(logs: readonly LogStatus[], mirrors: readonly MirrorView[]): DeviceTrouble[] {
  return logs.flatMap((log) => {
    const dmName = log.dmName ?? mirrors.find(({ uuid }) => uuid === log.uuid)?.name ?? null;
    return deviceTroubles({ ...log, dmName }, mirrorWord(dmName));
  });
}
