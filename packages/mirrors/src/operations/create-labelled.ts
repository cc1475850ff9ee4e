import { formatBytes, SECTOR_BYTES } from '@dmlog/base';
import type { Connection } from '@dmlog/control';
import { waitForDaemon } from '@dmlog/control/internal';
import { logUuidOf } from '@dmlog/device-mapper/internal';
import { type ClusterClaim, isLayout, type Label, type Layout, layoutFor } from '@dmlog/legs/internal';
import { RECORD_LEGS_MAX } from '@dmlog/log/internal';
import { requireNoOverlap } from '../checks/mirror-checks.js';
import { requireLabelFit } from '../checks/new-legs.js';
import { CommandFailure, creationRefusal, ExitCode } from '../common/failure.js';
import { parseBytes } from '../common/sizes.js';
import { declaredNames, fileOf, MIRRORS_DIRECTORY, writeDeclaration } from '../declarations/files.js';
import { type Declaration, formatDeclaration } from '../declarations/schema.js';
import { type ProbedDevice, probeDevice } from '../devices/block-device.js';
import { withHeldDisks } from '../devices/held-disks.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { newId, readLabelOf } from '../labels/disks.js';
import {
  firstLog,
  labelDisk,
  newMirrorLabel,
  unlabelDisk,
  WITNESS_BYTES_MIN,
  wipeDisk,
} from '../labels/format.js';
import { ownClaim } from '../labels/own-cluster.js';
import { linesOf } from '../tables/live-table.js';
import { updateUdevRules } from '../udev/hide.js';
import { bringUp } from './bring-up.js';

/** The options of `dmlogctl create`. */
export interface LabelledFlags {
  readonly clustered?: boolean;
  readonly size?: string;
  /** A small device that records whether a lone leg has all data. */
  readonly witness?: string;
  /** Overwrite what is on the disks. */
  readonly force?: boolean;
}

/** `create`: labels the disks, declares their mirror, and starts it. */
export async function createLabelled(
  name: string,
  paths: readonly string[],
  flags: LabelledFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  const directory = environment.mirrorsDirectory ?? MIRRORS_DIRECTORY;
  if ((await declaredNames(directory)).includes(name))
    throw creationRefusal(
      `${name} is declared already, in ${fileOf(directory, name)}: start it with dmlogctl up ${name}, or choose another name`,
    );
  if ((await linesOf(name, environment)) !== null)
    throw creationRefusal(`there is a device ${name} already (dmsetup ls)`);
  const disks = await probeNewDisks(name, paths, flags, environment);
  const layout = layoutOf(disks.legs, flags.size);
  const { connection } = await waitForDaemon(connect, 0, environment.signal);
  await requireDaemon(connection, flags.clustered === true);
  const claim = flags.clustered === true ? await ownClaim(environment) : null;
  const label = await withHeldDisks([...disks.legs, disks.witness], async () => {
    const wiped = await wipeNewDisks(name, disks, layout, claim);
    await labelNewDisks(wiped, 'empty');
    return wiped.label;
  });
  const declaration = declarationOf(name, label);
  await writeDeclaration(directory, name, formatDeclaration(declaration));
  await bringUp(declaration, { wait: 0 }, connect, environment).catch((cause: Error) => {
    const message = `${cause.message}. The disks are labelled, and ${name} is declared: dmlogctl up ${name} tries again`;
    throw new CommandFailure(ExitCode.NOT_DONE, message, { cause });
  });
  await updateUdevRules(environment);
  const size = formatBytes(layout.lengthSectors * SECTOR_BYTES);
  environment.out(`/dev/mapper/${name} is ready: ${size} on ${paths.join(' and ')}\n`);
  if (label.isClustered) environment.out(`on each other node: dmlogctl import ${name}\n`);
  return ExitCode.OK;
}

export const declarationOf = (name: string, { mirror, isClustered }: Label): Declaration => ({
  name,
  legs: [],
  labelled: true,
  uuid: logUuidOf(mirror),
  ...(isClustered ? { clustered: true } : {}),
  directReads: true,
  directWrites: true,
});

/** @throws CommandFailure unless the daemon could serve the mirror. */
export async function requireDaemon(connection: Connection, isClustered: boolean): Promise<void> {
  const { status } = await connection.status();
  if (status.labelVersion === undefined)
    throw creationRefusal(
      `the daemon has version ${status.version}, and does not support labelled mirrors: upgrade it`,
    );
  if (isClustered && status.tendsSharedLegs !== true)
    throw creationRefusal(
      'a clustered mirror needs clusterd, with deadLegs and cluster.reload at their defaults',
    );
}

export interface NewDisks {
  readonly legs: readonly ProbedDevice[];
  readonly witness: ProbedDevice | null;
}

/** @throws CommandFailure if they cannot be the disks of a new mirror. */
export async function probeNewDisks(
  name: string,
  paths: readonly string[],
  flags: LabelledFlags,
  environment: MirrorEnvironment,
): Promise<NewDisks> {
  if (paths.length < 2 || paths.length > RECORD_LEGS_MAX)
    throw creationRefusal(`name 2 to ${RECORD_LEGS_MAX} disks`);
  const legs: ProbedDevice[] = [];
  for (const path of paths) legs.push(await probeDevice(path, environment));
  const witness = flags.witness === undefined ? null : await probeDevice(flags.witness, environment);
  const all = witness === null ? legs : [...legs, witness];
  requireNoOverlap({ legs: all, log: null }, [...legs.map((_, i) => `disk ${i + 1}`), 'the witness']);
  for (const device of all) await requireLabelFit(device, { name, force: flags.force === true }, environment);
  if (witness !== null && witness.sizeBytes < WITNESS_BYTES_MIN)
    throw creationRefusal(`${witness.path} has ${witness.sizeBytes} bytes, and a witness needs 1 MiB`);
  return { legs, witness };
}

/** @throws CommandFailure if the disks are too small. */
export function layoutOf(legs: readonly ProbedDevice[], size: string | undefined): Layout {
  const [smallest] = [...legs].sort((a, b) => a.sizeBytes - b.sizeBytes) as [ProbedDevice];
  const most = layoutFor(smallest.sizeBytes);
  if (!isLayout(most))
    throw creationRefusal(`${smallest.path} has ${smallest.sizeBytes} bytes, and a leg needs 6 MiB`);
  if (size === undefined) return most;
  const layout = { ...most, lengthSectors: parseBytes(size, '--size') / SECTOR_BYTES };
  if (layout.lengthSectors > most.lengthSectors)
    throw creationRefusal(
      `${smallest.path} has room for ${most.lengthSectors * SECTOR_BYTES} bytes after its label, and the mirror is to have ${layout.lengthSectors * SECTOR_BYTES}`,
    );
  if (isLayout(layout)) return layout;
  throw creationRefusal(
    `the size ${size} has to be a multiple of 4K, and at least ${formatBytes(most.regionSectors * SECTOR_BYTES)}`,
  );
}

interface WipedDisk {
  readonly device: ProbedDevice;
  /** The label that it is to get. */
  readonly own: Label;
}

export interface WipedDisks {
  readonly label: Label;
  readonly legs: readonly WipedDisk[];
  readonly witness: WipedDisk | null;
}

/** Takes all signatures off the disks, and plans their labels. `claim`: null unless the mirror is clustered. */
export async function wipeNewDisks(
  name: string,
  { legs, witness }: NewDisks,
  layout: Layout,
  claim: ClusterClaim | null,
): Promise<WipedDisks> {
  const ids = legs.map(newId);
  const witnessDevice = witness && newId();
  const label = {
    ...newMirrorLabel(name, layout, ids, { witnessDevice, cluster: claim === null ? null : '' }),
    ...claim,
  };
  const wipe = async (device: ProbedDevice, leg: string): Promise<WipedDisk> => {
    const own = { ...label, leg };
    return { device, own: { ...own, hasOldData: await wipeDisk(device, own) } };
  };
  return {
    label,
    legs: await Promise.all(legs.map((device, i) => wipe(device, ids[i] as string))),
    witness: witness && (await wipe(witness, witnessDevice as string)),
  };
}

/** @throws CommandFailure if two of the paths lead to the same disk. */
export async function labelNewDisks(
  { label, legs, witness }: WipedDisks,
  state: 'empty' | 'full',
): Promise<void> {
  const named = legs.map(({ device, own }) => ({ identity: own.leg, name: device.leg?.name ?? '' }));
  const content = firstLog(label, named, state);
  const all = witness === null ? legs : [...legs, witness];
  for (const disk of all) await labelDisk(disk.device, disk.own, disk === witness ? null : content);
  for (const { device, own } of all) {
    const reading = await readLabelOf(device.number);
    const other = all.find((one) => reading.kind === 'label' && one.own.leg === reading.label.leg);
    if (other?.own === own) continue;
    for (const disk of all) await unlabelDisk(disk.device.number);
    throw creationRefusal(
      other === undefined
        ? `${device.path} does not keep what is written to it`
        : `${device.path} and ${other.device.path} are two paths to one disk: name its multipath device, and another disk`,
    );
  }
}
