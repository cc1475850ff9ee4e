import { persistentName } from '@dmlog/block-device';
import type { Connection } from '@dmlog/control';
import { parseMirrorLine } from '@dmlog/device-mapper';
import { isClustered, isLabelled } from '@dmlog/device-mapper/internal';
import { missingLegs } from '@dmlog/legs/internal';
import { findDeclared, isNamedBy, liveDeclaration } from '../checks/declared-legs.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import {
  declaredNames,
  dropSpare,
  fileOf,
  MIRRORS_DIRECTORY,
  readDeclaration,
  redeclare,
} from '../declarations/files.js';
import type { Declaration } from '../declarations/schema.js';
import { numberOrNull, type ProbedDevice, probeDevice, probeLeg } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { isUp, readMirror } from '../tables/live-table.js';
import { requireNotLvm } from '../tables/lvm-mirrors.js';
import { updateUdevRules } from '../udev/hide.js';
import { adjustLive } from './adjust-legs.js';
import type { DryRun } from './create.js';
import { clearInterruptedChange } from './interrupted-change.js';
import { changeLabelledLegs } from './labelled-legs.js';
import { changeSharedLegs } from './shared-legs.js';
import { waitInSync } from './wait.js';

export interface LegFlags extends DryRun {
  readonly force?: boolean;
  /** A clustered mirror may give up its only complete leg. */
  readonly loseWrites?: boolean;
  /** False: end while the new leg is being copied. */
  readonly wait: boolean;
  readonly timeout: number;
}

/** A change of legs: the leg to remove, the leg to add, or both. */
export interface LegChange {
  readonly old?: string;
  readonly new?: string;
}

/** `leg replace|add|remove`: other legs for a mirror that is in use, and for its declaration. */
export async function changeLegs(
  name: string,
  change: LegChange,
  flags: LegFlags,
  connection: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  if (!(await isUp(name, environment)))
    throw new CommandFailure(
      ExitCode.NO_INPUT,
      `there is no mirror ${name}: dmlogctl up ${name}, if it is declared`,
    );
  const kind = change.new === undefined ? 'remove' : change.old === undefined ? 'add' : 'replace';
  await requireNotLvm(name, kind, environment);
  const directory = environment.mirrorsDirectory ?? MIRRORS_DIRECTORY;
  const isDeclared = (await declaredNames(directory)).includes(name);
  const before = isDeclared
    ? await readDeclaration(directory, name)
    : await liveDeclaration(name, environment);
  const line = parseMirrorLine((await readMirror(name, environment)).lines[0] ?? '');
  if (line !== null && isLabelled(line.log)) {
    const onAdded = async (): Promise<void> => {
      if (isDeclared && change.new !== undefined) await dropSpare(directory, name, change.new);
      await updateUdevRules(environment);
    };
    return changeLabelledLegs({ name, line, flags, connect: connection, environment }, change, onAdded);
  }
  const log = line?.log;
  const uuid = log?.uuid ?? name;
  const isShared = log !== undefined && isClustered(log);
  const reorder = async (legs: readonly string[]): Promise<void> => {
    if (isDeclared) await redeclare(directory, name, { legs });
  };
  const legs = isShared
    ? await changeSharedLegs(before, uuid, { ...change, ...flags }, connection, environment)
    : await changeLocalLegs(before, change, { ...flags, reorder }, connection, environment);
  if (flags.dryRun === true) return ExitCode.OK;
  if (isDeclared) await redeclare(directory, name, { legs }, change.new);
  await updateUdevRules(environment);
  if (isShared)
    environment.out(
      `${name}: all nodes have changed the legs${isDeclared ? `; copy ${fileOf(directory, name)} to the others` : ''}\n`,
    );
  if (change.new === undefined || !flags.wait) return ExitCode.OK;
  return waitInSync(connection(), [uuid], { ...flags, added: await numberOrNull(change.new) }, environment);
}

interface LocalFlags extends LegFlags {
  /** Declares the present legs in another order. */
  readonly reorder: (legs: readonly string[]) => Promise<void>;
}

/** For a mirror of this machine alone. Returns the legs to declare. */
async function changeLocalLegs(
  before: Declaration,
  change: LegChange,
  flags: LocalFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<string[]> {
  if (change.new !== undefined && flags.dryRun !== true)
    await clearInterruptedChange(before.name, [change.new], environment);
  const legs = await legsAfter(before, change, environment);
  const typed = legs.filter((leg) => !before.legs.includes(leg));
  const [added = null, removed = null] = await Promise.all(
    [change.new, change.old].map((path) =>
      path === undefined ? null : probeLeg(path, environment).catch(() => null),
    ),
  );
  // This command may end between the reload and the new declaration. Nothing then records that a leg has left, and a
  // start copies from the first declared one.
  const beforeCoreReload = (abandoned: readonly string[]): Promise<void> => {
    const staying = legs.filter((leg) => !typed.includes(leg) && !abandoned.includes(leg));
    return flags.reorder([...staying, ...before.legs.filter((leg) => !staying.includes(leg))]);
  };
  const command = { typed, added, removed, beforeCoreReload };
  const { changes, abandoned } = await adjustLive({ ...before, legs }, flags, connect, environment, command);
  environment.out(changes.map((text) => `${before.name}: ${text}\n`).join(''));
  // Without a log device, the next start would take such a leg for complete.
  return legs.filter((leg) => !abandoned.includes(leg));
}

/** @throws CommandFailure if the old device is not a leg, or too few legs would be left. */
async function legsAfter(
  declaration: Declaration,
  change: LegChange,
  environment: MirrorEnvironment,
): Promise<string[]> {
  const { name, legs } = declaration;
  const orNull = (path: string): Promise<ProbedDevice | null> =>
    probeDevice(path, environment).catch(() => null);
  const devices = await Promise.all(legs.map(orNull));
  const numbers = devices.map((device) => device?.number ?? null);
  let added: string | null = null;
  let placeOfNew = -1;
  if (change.new !== undefined) {
    const { number } = await probeDevice(change.new, environment);
    placeOfNew = numbers.indexOf(number);
    const isTypedNumber = !change.new.startsWith('/');
    added = isTypedNumber ? change.new : ((await persistentName(change.new, number)) ?? change.new);
  }
  // An undeclared mirror has a stand-in in the place of a dead leg.
  const standIn = devices.findIndex((device) => device?.leg?.isStandIn === true);
  let at = -1;
  if (change.old !== undefined) {
    const old = await orNull(change.old);
    const number = old?.number ?? null;
    at = legs.findIndex((leg, i) => leg === change.old || (number !== null && numbers[i] === number));
    // The same command once more, after a power cut: the new leg is there, and the old one is not.
    if (at < 0 && placeOfNew >= 0 && standIn < 0) return [...legs];
    if (at < 0) at = standIn;
    if (at < 0 && !(await isUndeclaredMissing(change.old, old, declaration, environment))) {
      throw new CommandFailure(
        ExitCode.USAGE,
        `${change.old} is not a leg of ${name}: its legs are ${legs.join(', ')}; nothing was changed`,
      );
    }
    if (placeOfNew >= 0 && placeOfNew !== at && (await isInTable(name, numbers[placeOfNew], environment)))
      throw new CommandFailure(
        ExitCode.USAGE,
        `${change.new} is a leg of ${name} already; nothing was changed. To continue without ${change.old}: dmlogctl leg remove ${name} ${change.old}`,
      );
  }
  const next = legs.filter((_, i) => i !== at && i !== standIn);
  // A new disk may have the name of the old one. It comes last: where nothing identifies the legs, the next
  // boot copies from the first declared one.
  if (added !== null && (placeOfNew < 0 || placeOfNew === at)) next.push(added);
  if (next.length >= 2) return next;
  throw new CommandFailure(
    ExitCode.USAGE,
    `${name} would have one leg: dmlogctl leg replace ${name} ${change.old} <new disk>; a dead leg does not have to be removed first`,
  );
}

async function isInTable(
  name: string,
  number: string | null | undefined,
  environment: MirrorEnvironment,
): Promise<boolean> {
  return (await liveDeclaration(name, environment)).legs.includes(number ?? '');
}

/** Whether `word` means a missing leg that only the record lists, as in an undeclared mirror. */
async function isUndeclaredMissing(
  word: string,
  device: ProbedDevice | null,
  declaration: Declaration,
  environment: MirrorEnvironment,
): Promise<boolean> {
  const { known } = await findDeclared(declaration, environment);
  if (known === null || declaration.legs.length !== known.inTable) return false;
  return missingLegs(known).some((leg) =>
    device === null ? isNamedBy(leg, word) : leg.identity !== null && leg.identity === device.leg?.identity,
  );
}
