import { basename } from 'node:path';
import { knowsRegions, type LogStatus } from '@dmlog/daemon';
import {
  acknowledgesWithout,
  LEG_HEALTH_TEXTS,
  type LegHealth,
  type LiveMirror,
  readMirrors,
  standInPath,
} from '@dmlog/device-mapper';
import type { Environment } from '../environment.js';
import { shellWord } from '../shell-line.js';
import { linkOf, read } from './system-files.js';

/** A leg as the kernel sees it. */
export interface LegView {
  /** `major:minor` */
  readonly device: string;
  /** Its node: `/dev/sdb`; null where sysfs does not tell. */
  readonly path: string | null;
  readonly health: LegHealth;
}

/** A mirror of this machine whose log a daemon keeps. */
export interface MirrorView {
  /** The device's name, as dmsetup prints it. */
  readonly name: string;
  readonly uuid: string;
  readonly legs: readonly LegView[];
  /** Whether writes that a leg failed wait in the kernel, unacknowledged. */
  readonly holdsWrites: boolean;
}

/**
 * The mirrors with logs of a daemon. Rejects where dmsetup cannot tell.
 *
 * @param logs all logs of the daemon. A live log that knows no regions leaves the kernel's question for the
 *   sync count open, and `dmsetup status` would wait as long.
 */
export async function lookAtMirrors(
  { dmsetup, sysfsRoot }: Pick<Environment, 'dmsetup' | 'sysfsRoot'>,
  logs: readonly LogStatus[],
): Promise<MirrorView[]> {
  const silent = logs.find(
    (log) => log.state === 'live' && !knowsRegions(log) && log.cluster?.refusal === null,
  );
  if (silent !== undefined) throw new Error(`${silent.dmName ?? silent.uuid} waits for its cluster`);
  return (await readMirrors(dmsetup)).flatMap((mirror) => viewOf(mirror, sysfsRoot));
}

function viewOf({ name, line, status }: LiveMirror, sysfsRoot: string): MirrorView[] {
  const { uuid } = line.log;
  if (uuid === undefined) return [];
  // What stands in for a missing leg fails everything: of the leg itself the daemon tells.
  const legs = (status?.legs ?? [])
    .map((leg) => ({ ...leg, path: nodeOf(sysfsRoot, leg.device) }))
    .filter(({ path }) => path !== standInPath(name));
  return [{ name, uuid, legs, holdsWrites: !acknowledgesWithout(line) }];
}

/** `/dev/sdb` or `/dev/mapper/leg` of a device number. */
export function nodeOf(sysfsRoot: string, device: string): string | null {
  const directory = `${sysfsRoot}/dev/block/${device}`;
  const link = linkOf(directory);
  if (link === null) return null;
  const mapped = read(`${directory}/dm/name`);
  return mapped === '' ? `/dev/${basename(link).replaceAll('!', '/')}` : `/dev/mapper/${mapped}`;
}

export const failedLegs = ({ legs }: MirrorView): LegView[] => legs.filter(({ health }) => health !== 'A');

/** What the kernel's letters mean for a mirror, and what to do; null where all its legs are alive. */
export function legTrouble(mirror: MirrorView): { readonly what: string; readonly advice: string } | null {
  const failed = failedLegs(mirror);
  if (failed.length === 0) return null;
  const legs = failed.map(({ device, path, health }) => {
    const name = path === null ? device : `${path} (${device})`;
    return `leg ${name} is ${health}: ${LEG_HEALTH_TEXTS[health] ?? 'failed'}`;
  });
  const lost = failed.some(({ health }) => health === 'D' || health === 'F');
  const then = !lost
    ? ''
    : mirror.holdsWrites
      ? '; writes that met the failure wait in the kernel'
      : '; writes go on without it';
  return {
    what: `${mirror.name}: ${legs.join(', ')}${then}`,
    advice: `repair the leg, then: dmlogctl recover ${shellWord(mirror.name)}`,
  };
}
