/** What the generator of packaging/systemd adds to systemd's units. Pure. */

import { type DeclaredMirror, startsAtBoot } from '../declarations/files.js';
import { WAIT_SECONDS_DEFAULT } from '../declarations/schema.js';

/** If the mirror fails, its device fails with it. So this only ends a wait for udev. */
const UDEV_SECONDS = 300;

/** As systemd-escape(1). */
export function escapeUnitName(name: string): string {
  const hex = (character: string): string =>
    [...Buffer.from(character)].map((byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('');
  return name.replace(/^\.|[^\w:.]/gu, hex);
}

/** The lines that each unit gets below `[Unit]`. `daemon` serves the mirrors that are not clustered. */
export function unitSettings(
  mirrors: readonly DeclaredMirror[],
  daemon: 'singled' | 'clusterd',
): Map<string, string[]> {
  const settings = new Map<string, string[]>();
  const add = (unit: string, ...lines: string[]): void =>
    void settings.set(unit, [...(settings.get(unit) ?? []), ...lines]);
  for (const { name, declaration } of mirrors.filter(startsAtBoot)) {
    const service = `dmlog-mirror@${escapeUnitName(name)}.service`;
    const isClustered = declaration?.clustered === true;
    const waitSeconds = declaration?.waitSeconds ?? WAIT_SECONDS_DEFAULT;
    const seconds = waitSeconds * (isClustered ? 2 : 1) + UDEV_SECONDS;
    // A unit that wants the device gets the mirror, and fails at once if there is none.
    add(
      `dev-mapper-${escapeUnitName(name)}.device`,
      `Requires=${service}`,
      `JobTimeoutSec=${seconds}`,
      `JobRunningTimeoutSec=${seconds}`,
    );
    add('local-fs.target', `Wants=${service}`);
    add(service, `Wants=${daemon}.service`);
    if (isClustered) add(service, ...afterQuorum(waitSeconds));
  }
  return settings;
}

/** corosync is ready before it has quorum. Without quorum after `waitSeconds`, `up` fails and says why. */
const afterQuorum = (waitSeconds: number): string[] => [
  'After=corosync.service corosync-qdevice.service',
  '[Service]',
  `ExecStartPre=-/usr/bin/timeout ${Math.max(1, waitSeconds)} /bin/sh -c 'until corosync-quorumtool -s >/dev/null; do sleep 1; done'`,
];
