import { rm } from 'node:fs/promises';
import { removeFile } from '@dmlog/base';
import { labelledMirrorOf } from '@dmlog/device-mapper/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { fileOf, MIRRORS_DIRECTORY, readDeclaration } from '../declarations/files.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { thisOwner, witnessFileOf } from '../labels/disks.js';
import { unlabelFoundDisk } from '../labels/format.js';
import { MirrorDisks, pathsOf, scanDisks } from '../labels/found-disks.js';
import { whyForeign } from '../labels/own-cluster.js';
import { updateUdevRules } from '../udev/hide.js';
import { takeDown } from './remove.js';

const refusal = (message: string): CommandFailure =>
  new CommandFailure(ExitCode.NOT_DONE, `${message}; its labels stay`);

/** @throws CommandFailure unless `destroy` could take the mirror. Returns its log's uuid. */
export async function requireLabelled(
  name: string,
  { mirrorsDirectory }: MirrorEnvironment,
): Promise<string> {
  const directory = mirrorsDirectory ?? MIRRORS_DIRECTORY;
  const { labelled, uuid } = await readDeclaration(directory, name);
  if (labelled === true && uuid !== undefined) return uuid;
  throw new CommandFailure(
    ExitCode.USAGE,
    `${name} has no labels. To remove it: dmlogctl down ${name}, and remove ${fileOf(directory, name)}; nothing was changed`,
  );
}

/** `destroy`: takes a labelled mirror down, and wipes its labels and its declaration. */
export async function destroyLabelled(name: string, environment: MirrorEnvironment): Promise<number> {
  const uuid = await requireLabelled(name, environment);
  const mirror = labelledMirrorOf(uuid);
  await takeDown(name, {}, environment);
  const disks = new MirrorDisks(mirror, (await scanDisks(environment)).disks);
  for (const { label } of disks.legs) {
    if (label.owner !== null && label.owner.id !== thisOwner().id && label === (disks.newest?.label ?? label))
      throw refusal(`the machine ${label.owner.name} has ${name} up: take it down there first`);
  }
  const foreign = disks.newest && (await whyForeign(disks.newest.label, environment));
  if (foreign !== null) throw refusal(`${name} was not destroyed: ${foreign}`);
  if (disks.legs.some(({ label }) => label.isClustered)) await requireDownEverywhere(name, uuid, environment);
  const read = await disks.withCopies({ isWritable: false }, (copies) => copies.read()).catch(() => null);
  const nonMembers = disks.nonMembers(read?.record ?? null);
  const own = disks.all.filter((disk) => !nonMembers.has(disk));
  for (const disk of own) await unlabelFoundDisk(disk);
  await rm(witnessFileOf(mirror), { force: true });
  await removeFile(fileOf(environment.mirrorsDirectory ?? MIRRORS_DIRECTORY, name));
  await updateUdevRules(environment);
  for (const [{ path }, what] of nonMembers)
    environment.error(`dmlogctl: ${path} is left alone: it is ${what}\n`);
  environment.out(`${name} is gone${own.length === 0 ? '' : `, and so are the labels of ${pathsOf(own)}`}\n`);
  return ExitCode.OK;
}

async function requireDownEverywhere(
  name: string,
  uuid: string,
  { isLogServed }: MirrorEnvironment,
): Promise<void> {
  const isServed = (await isLogServed?.(uuid)) ?? null;
  if (isServed === true) throw refusal(`another node has ${name} up: take it down on all nodes first`);
  if (isServed === null)
    throw refusal(`corosync cannot report whether another node has ${name} up: it needs quorum`);
}
