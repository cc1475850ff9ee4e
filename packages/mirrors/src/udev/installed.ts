/** Which files and programs a machine has. */

import { existsSync } from 'node:fs';
import { namesIn } from '@dmlog/base';
import { type BootHost, PROGRAM_DIRECTORIES } from '../environment/boot-host.js';

/** The rules of packaging/udev. */
export const UDEV_RULES = '63-zz-dmlog.rules';

/** The file that counts of those that udev or systemd looks for, such as `udev/rules.d/…`; null: none. */
export function installedPath({ root }: BootHost, path: string): string | null {
  const paths = ['/etc', '/run', '/usr/local/lib', '/usr/lib', '/lib'].map((top) => `${top}/${path}`);
  return paths.find((candidate) => existsSync(`${root}${candidate}`)) ?? null;
}

export const hasProgram = ({ root }: BootHost, name: string): boolean =>
  PROGRAM_DIRECTORIES.some((directory) => existsSync(`${root}${directory}/${name}`));

export const hasUdevRules = (host: BootHost): boolean =>
  installedPath(host, `udev/rules.d/${UDEV_RULES}`) !== null;

/** The socket is there from just before udev's start. */
export const runsUdev = ({ root }: BootHost): boolean => existsSync(`${root}/run/udev/control`);

/** See sd_booted(3). */
export const runsSystemd = ({ root }: BootHost): boolean => existsSync(`${root}/run/systemd/system`);

/** clusterd where a unit wants it, else singled. */
export function enabledDaemon({ root }: BootHost): 'singled' | 'clusterd' {
  const units = `${root}/etc/systemd/system`;
  const wanted = namesIn(units).flatMap((name) =>
    name.endsWith('.wants') ? namesIn(`${units}/${name}`) : [],
  );
  return wanted.includes('clusterd.service') ? 'clusterd' : 'singled';
}
