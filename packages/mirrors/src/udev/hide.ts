/** Keeps udev's list of hidden devices in step with the declarations. */

import { rm } from 'node:fs/promises';
import { errorText, readLimitedFile, writeWhole } from '@dmlog/base';
import { type DeclaredMirror, declaredMirrors, MIRRORS_DIRECTORY } from '../declarations/files.js';
import type { BootHost } from '../environment/boot-host.js';
import { hasUdevRules, runsUdev } from '../environment/boot-host.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { type BlockDevice, blockDevices, devicesInUse, isHidden, partitionsOf } from './block-devices.js';
import { emptyDeviceList, formatDeviceList, parseDeviceList } from './device-list.js';
import { devicesToHide, type HiddenMirror, planHiding } from './hiding-plan.js';

/** On the root file system, so that legs are hidden also at a boot at which dmlogctl cannot run. */
export const SAVED_LIST = '/etc/udev/rules.d/63-zz-dmlog-saved.rules';
/** Written while /etc is read-only. udev reads it first, and then skips the saved list. */
const PENDING_LIST = '/run/udev/rules.d/63-zz-dmlog-pending.rules';
/** A declaration may be edited while the list is written. */
const ROUNDS_MAX = 5;

export interface Hiding {
  readonly mirrors: readonly DeclaredMirror[];
  readonly devices: readonly BlockDevice[];
  /** What should be hidden. */
  readonly plan: readonly HiddenMirror[];
  /** The list that udev uses. */
  readonly inForce: string;
  readonly saved: string;
}

/** Changes nothing. */
export async function inspectHiding(host: BootHost, directory: string): Promise<Hiding> {
  const read = async (path: string) => readLimitedFile(`${host.root}${path}`, { kind: 'a list of devices' });
  const textOf = (path: string): Promise<string> => read(path).then(String, () => '');
  const saved = await textOf(SAVED_LIST);
  const inForce = (await textOf(PENDING_LIST)) || saved;
  const mirrors = await declaredMirrors(directory);
  const devices = mirrors.length === 0 && inForce === '' ? [] : await blockDevices(host);
  return { mirrors, devices, plan: planHiding(mirrors, parseDeviceList(inForce), devices), inForce, saved };
}

/** Writes the list, and has udev probe again each device whose state differs from it. */
export async function hideDevices(host: BootHost, directory: string): Promise<Hiding> {
  for (let round = 1; ; round++) {
    const hiding = await inspectHiding(host, directory);
    const list = formatDeviceList(hiding.plan);
    if (list !== hiding.inForce || list !== hiding.saved) await store(host, list);
    const outdated = outdatedDevices(host, hiding).map(({ name }) => `/sys/class/block/${name}`);
    if (runsUdev(host) && (list !== hiding.inForce || outdated.length > 0)) {
      const { isOk } = await host.run('udevadm', ['control', '--reload']);
      if (isOk && outdated.length > 0) await host.run('udevadm', ['trigger', '--settle', ...outdated]);
    }
    const isSettled = JSON.stringify(await declaredMirrors(directory)) === JSON.stringify(hiding.mirrors);
    if (isSettled || round === ROUNDS_MAX) return hiding;
  }
}

/** For commands that change declarations or legs. Their work is done, so a failure here is only a warning. */
export async function updateUdevRules({ host, mirrorsDirectory, error }: MirrorEnvironment): Promise<void> {
  if (host === undefined || !runsUdev(host)) return;
  await hideDevices(host, mirrorsDirectory ?? MIRRORS_DIRECTORY).catch((cause: unknown) =>
    error(
      `dmlogctl: a boot may mistake a leg for the mirror: ${errorText(cause)}; run dmlogctl hide as root\n`,
    ),
  );
}

function outdatedDevices(host: BootHost, { plan, devices }: Hiding): BlockDevice[] {
  if (!hasUdevRules(host)) return [];
  const toHide = new Set(plan.flatMap((mirror) => devicesToHide(mirror, devices)));
  const isListed = ({ properties }: BlockDevice): boolean =>
    plan.some(({ name }) => name === properties['DM_NAME']);
  // systemd would unmount a device that becomes hidden. doctor reports it instead.
  const used = devicesInUse(host, [...toHide]);
  const isUsed = (device: BlockDevice): boolean =>
    [device, ...partitionsOf(devices, device)].some((part) => used.includes(part));
  const outdated = devices.filter(
    (device) =>
      (toHide.has(device) !== isHidden(device) && !isUsed(device)) ||
      isListed(device) !== (device.properties['DMLOG_MIRROR'] !== undefined),
  );
  // A partition takes its mark from its disk.
  const disks = outdated.filter((device) => !outdated.some(({ name }) => device.below.includes(name)));
  return [...new Set([...disks, ...outdated])];
}

async function store({ root }: BootHost, list: string): Promise<void> {
  try {
    if (list === '') await rm(`${root}${SAVED_LIST}`, { force: true });
    else await writeWhole(`${root}${SAVED_LIST}`, list);
    await rm(`${root}${PENDING_LIST}`, { force: true });
  } catch (error) {
    if (!['EROFS', 'ENOSPC'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    await writeWhole(`${root}${PENDING_LIST}`, list || emptyDeviceList());
  }
}
