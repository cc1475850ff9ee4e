/** What decides whether a boot does the right thing with declared mirrors. */

import { statSync } from 'node:fs';
import { textIn } from '@dmlog/base';
import {
  type BlockDevice,
  type BootHost,
  devicesInUse,
  type Hiding,
  hasProgram,
  inspectHiding,
  installedPath,
  runsSystemd,
  runsUdev,
  SAVED_LIST,
  UDEV_RULES,
} from '@dmlog/mirrors/internal';

/** A line of /etc/fstab or /etc/crypttab. */
export interface TableLine {
  readonly file: string;
  /** As it is written, such as `UUID=…`. */
  readonly source: string;
  /** The path in /dev that systemd waits for. */
  readonly path: string;
  readonly options: readonly string[];
}

export interface Initrd {
  readonly path: string;
  readonly tool: 'initramfs-tools' | 'dracut' | null;
  /** The tool is set to copy the udev rules into it. */
  readonly getsRules: boolean;
  /** It is older than the list of hidden devices. */
  readonly isOutdated: boolean;
}

export interface BootFacts extends Hiding {
  readonly hasUdev: boolean;
  /** The path of the rules of packaging/udev; null: they are not installed. */
  readonly rules: string | null;
  /** Files of packaging/systemd that this machine's systemd lacks. */
  readonly missingUnits: readonly string[];
  readonly hasKpartx: boolean;
  readonly inUse: readonly BlockDevice[];
  readonly lines: readonly TableLine[];
  /** `mount UUID=…` scans all disks if udev has no link. */
  readonly mountScans: boolean;
  /** Settings of the section `devices`, as lvmconfig prints them; null: LVM is not installed. */
  readonly lvm: Readonly<Record<string, string>> | null;
  readonly initrd: Initrd | null;
}

const UNITS = [
  'dmlog-mirror@.service',
  'dmlog-retry@.service',
  'dmlog-hide.service',
  'dmlog-queue-hide.service',
  'dmlog-hide.path',
];
export const GENERATOR = 'system-generators/dmlog-mirrors';
export const DRACUT_FILE = '/etc/dracut.conf.d/dmlog.conf';

/** Null: no mirror is declared. */
export async function gatherBootFacts(host: BootHost, directory: string): Promise<BootFacts | null> {
  const hiding = await inspectHiding(host, directory);
  if (hiding.mirrors.length === 0) return null;
  const isMissing = (unit: string): boolean =>
    installedPath(host, `systemd/${unit === GENERATOR ? '' : 'system/'}${unit}`) === null;
  const linesOf = (file: string, column: number) => parseTable(file, textIn(`${host.root}${file}`), column);
  return {
    ...hiding,
    hasUdev: runsUdev(host),
    rules: installedPath(host, `udev/rules.d/${UDEV_RULES}`),
    missingUnits: runsSystemd(host) ? [...UNITS, GENERATOR].filter(isMissing) : [],
    hasKpartx: hasProgram(host, 'kpartx'),
    inUse: devicesInUse(host, hiding.devices),
    lines: [...linesOf('/etc/fstab', 0), ...linesOf('/etc/crypttab', 1)],
    mountScans: !/^\s*EVALUATE=udev\s*$/m.test(textIn(`${host.root}/etc/blkid.conf`)),
    lvm: hasProgram(host, 'lvmconfig') ? await lvmSettings(host) : null,
    initrd: initrdOf(host),
  };
}

/** Both files have their options in the fourth column. */
function parseTable(file: string, text: string, column: number): TableLine[] {
  return text.split('\n').flatMap((line) => {
    const fields = line.trim().split(/\s+/);
    const source = fields[column];
    if (source === undefined || line.trim().startsWith('#')) return [];
    const [, tag, value = ''] = /^(UUID|LABEL|PARTUUID|PARTLABEL|ID)="?([^"]*)/.exec(source) ?? [];
    const name = value.replaceAll('\\040', '\\x20').replaceAll('/', '\\x2f');
    const path = tag === undefined ? source : `/dev/disk/by-${tag.toLowerCase()}/${name}`;
    return { file, source, path, options: fields[3]?.split(',') ?? [] };
  });
}

async function lvmSettings({ run }: BootHost): Promise<Record<string, string>> {
  const { stdout } = await run('lvmconfig', ['--typeconfig', 'full', 'devices']);
  return Object.fromEntries([...stdout.matchAll(/^\s*(\w+)=(.*)$/gm)].map((match) => match.slice(1)));
}

function initrdOf(host: BootHost): Initrd | null {
  const { root } = host;
  const changedAt = (path: string) => statSync(`${root}${path}`, { throwIfNoEntry: false })?.mtimeMs;
  const release = textIn(`${root}/proc/sys/kernel/osrelease`);
  const paths = [`initrd.img-${release}`, `initramfs-${release}.img`, `initrd-${release}`];
  const path = paths.map((name) => `/boot/${name}`).find((name) => changedAt(name) !== undefined);
  if (path === undefined) return null;
  const isOutdated = (changedAt(path) ?? 0) < (changedAt(SAVED_LIST) ?? Number.POSITIVE_INFINITY);
  if (hasProgram(host, 'dracut'))
    return { path, isOutdated, tool: 'dracut', getsRules: changedAt(DRACUT_FILE) !== undefined };
  const hooks = ['/etc', '/usr/share'].map((top) => `${top}/initramfs-tools/hooks/dmlog`);
  const tool = hasProgram(host, 'update-initramfs') ? 'initramfs-tools' : null;
  return { path, isOutdated, tool, getsRules: tool === null || hooks.some((hook) => changedAt(hook)) };
}
