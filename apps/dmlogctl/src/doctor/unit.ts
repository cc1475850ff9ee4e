import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { SHELLS } from '@dmlog/device-mapper/internal';
import type { UnitProperties } from '../shell/environment.js';
import type { CheckResult } from './facts.js';

/** Read by {@link unitOrderFindings}. */
const PROPERTIES = [
  'LoadState',
  'ActiveState',
  'NeedDaemonReload',
  'DefaultDependencies',
  'IgnoreOnIsolate',
  'Conflicts',
  'Before',
  'After',
  'Wants',
  'Requires',
  'ExecStart',
  'SurviveFinalKillSignal',
] as const;

/** systemctl answers at once or, where its bus hangs, after minutes. */
const SYSTEMCTL_MS_MAX = 10_000;

export const unitProperties: UnitProperties = (unit) => {
  const args = ['show', '--no-pager', '--property', PROPERTIES.join(','), '--', unit];
  // On any error the result is empty: a machine without systemd has no unit order to check.
  return SHELLS.run('systemctl', args, { timeoutMs: SYSTEMCTL_MS_MAX }).catch(() => '');
};

/** Reached before file systems are mounted that may be on a mirror of the daemon. */
const MOUNTS = {
  singled: ['local-fs-pre.target', 'file systems'],
  clusterd: ['remote-fs-pre.target', 'file systems with _netdev'],
} as const;

/** These start after the local file systems. */
const LATE_UNITS = ['sysinit.target', 'corosync.service'];

function parseProperties(shown: string): Map<string, string> {
  return new Map([...shown.matchAll(/^(\w+)=(.*)$/gm)].map(([, name = '', value = '']) => [name, value]));
}

/** The end of a shutdown does not kill the unit's process. */
const isSpared = (unit: Map<string, string>): boolean =>
  unit.get('SurviveFinalKillSignal') === 'yes' || /\bargv\[\]=@/.test(unit.get('ExecStart') ?? '');

/** A node has no quorum without these. */
export const QUORUM_UNITS = ['corosync.service', 'corosync-qdevice.service'];

/** Checks that one of {@link QUORUM_UNITS}, if it runs, stays until the last unmount. */
export function quorumUnitFindings(service: string, shown: string, level: 'note' | 'problem'): CheckResult[] {
  const unit = parseProperties(shown);
  if (unit.get('ActiveState') !== 'active' || (unit.get('DefaultDependencies') === 'no' && isSpared(unit)))
    return [];
  const dropIns = [`${service}.d`, ...(service === 'corosync.service' ? ['network-online.target.d'] : [])];
  return [
    [
      level,
      `a shutdown stops ${service} while clustered mirrors may be mounted, and their last writes then wait for quorum for ever`,
      `cd ${shippedPath('systemd')} && cp -r ${dropIns.join(' ')} /etc/systemd/system/ && systemctl daemon-reload; this takes effect at the next start of ${service}`,
    ],
  ];
}

/**
 * Checks that systemd starts the daemon before its users and stops it after them ({@link UnitProperties}).
 * The shipped units do that, but drop-ins, copies and distributions change units. Reports nothing if systemd
 * does not know the unit.
 */
export function unitOrderFindings(program: string, shown: string): CheckResult[] {
  const unit = parseProperties(shown);
  if (unit.get('LoadState') !== 'loaded' || !Object.hasOwn(MOUNTS, program)) return [];
  const service = `${program}.service`;
  const found: CheckResult[] = [];
  const add = (level: 'note' | 'problem', what: string, lines: string): void => {
    found.push([
      level,
      `${service}: ${what}`,
      lines.startsWith('systemctl') ? lines : `systemctl edit ${service}: ${lines}`,
    ]);
  };
  const names = (property: string): string[] => (unit.get(property) ?? '').split(' ');
  const [target, what] = MOUNTS[program as keyof typeof MOUNTS];

  if (unit.get('NeedDaemonReload') === 'yes')
    add('note', 'its file has changed since systemd read it', 'systemctl daemon-reload');
  const stops = ['shutdown.target', 'umount.target'].filter((name) => names('Conflicts').includes(name));
  if (unit.get('DefaultDependencies') === 'yes' || stops.length > 0)
    add(
      'problem',
      'a shutdown stops it while file systems on its mirrors are still mounted, and their last writes wait for ever',
      unit.get('DefaultDependencies') === 'yes'
        ? 'DefaultDependencies=no in [Unit]'
        : `no Conflicts=${stops.join(' ')} in [Unit]`,
    );
  if (unit.get('IgnoreOnIsolate') === 'no')
    add(
      'problem',
      '"systemctl isolate", and so a change to rescue mode, stops it under mounted file systems',
      'IgnoreOnIsolate=yes in [Unit]',
    );
  if (!names('Before').includes(target))
    add(
      'problem',
      `${what} on its mirrors may be mounted before it answers, and unmounted after it has ended`,
      `Before=${target} and Wants=${target} in [Unit]`,
    );
  else if (![...names('Wants'), ...names('Requires')].includes(target))
    add(
      'note',
      `it is ordered before ${target}, but does not pull it in: unless another unit does, that order has no effect`,
      `Wants=${target} in [Unit]`,
    );
  const late = LATE_UNITS.filter((name) => names('After').includes(name));
  if (late.length > 0)
    found.push([
      'note',
      `${service}: it starts after ${late.join(' and ')}, so a file system on its mirrors without _netdev makes an ordering cycle at the boot`,
      `take After=${late.join(' ')} out of its files (systemctl cat ${service}), or write _netdev in fstab`,
    ]);
  if (!isSpared(unit))
    add(
      'problem',
      'the end of a shutdown kills it before the last file systems are unmounted',
      `ExecStart=@/usr/bin/node @${program} … in [Service], so that its process name starts with @`,
    );
  return found.length > 0
    ? found
    : [['ok', `${service} starts before ${what} are mounted and stays until they are unmounted`, '']];
}

/** The path of this package's copy of a unit, a rule or a hook. */
export function shippedPath(path: string): string {
  const manifest = createRequire(__filename).resolve('@dmlog/dmlogctl/package.json');
  return `${dirname(manifest)}/packaging/${path}`;
}
