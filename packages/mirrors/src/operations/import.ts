import { errorText, formatBytes, SECTOR_BYTES } from '@dmlog/base';
import type { Connection } from '@dmlog/control';
import { allTables } from '@dmlog/device-mapper';
import { logUuidOf } from '@dmlog/device-mapper/internal';
import type { Label } from '@dmlog/legs/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { MIRRORS_DIRECTORY, writeDeclaration } from '../declarations/files.js';
import { formatDeclaration } from '../declarations/schema.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { thisOwner } from '../labels/disks.js';
import { type FoundDisk, MirrorDisks, scanDisks } from '../labels/found-disks.js';
import { whyForeign } from '../labels/own-cluster.js';
import { dmsetupExitCode, linesOf } from '../tables/live-table.js';
import { newMirrorName } from '../tables/mirror-name.js';
import { declaredMirrors } from '../udev/declared.js';
import { followDeclarations } from '../udev/hide.js';
import { declarationOf } from './create-labelled.js';
import { startLabelled } from './start-labelled.js';

/** The options of `dmlogctl import`. */
export interface ImportFlags {
  /** The name on this machine. Default: the label's. */
  readonly as?: string;
  /** The machine or cluster that the labels name does not use the mirror any more. */
  readonly force?: boolean;
}

interface Offer {
  readonly disks: MirrorDisks;
  readonly label: Label;
  /** The other machine that has it up. */
  readonly owner: string | null;
}

async function look(environment: MirrorEnvironment) {
  // The scan skips what it cannot read. Without rights or dmsetup that would pass for "no labels".
  await allTables(environment.dmsetup).catch((cause: unknown) => {
    throw new CommandFailure(dmsetupExitCode(cause), `cannot look for labels: ${errorText(cause)}`, {
      cause,
    });
  });
  const { disks, unusable } = await scanDisks(environment);
  const declared = await declaredMirrors(environment.mirrorsDirectory ?? MIRRORS_DIRECTORY);
  const offers = [...new Set(disks.map(({ label }) => label.mirror))].map((mirror): Offer => {
    const its = new MirrorDisks(mirror, disks);
    const { label } = its.newest ?? (its.all[0] as FoundDisk);
    const { owner } = label;
    return { disks: its, label, owner: owner === null || owner.id === thisOwner().id ? null : owner.name };
  });
  const declaredAs = ({ label }: Offer): string | undefined =>
    declared.find(({ declaration }) => declaration?.uuid === logUuidOf(label.mirror))?.name;
  return { offers, unusable, declared, declaredAs };
}

/** `import` without a name: the mirrors on disks that are not in use here. */
export async function listImports(environment: MirrorEnvironment): Promise<number> {
  const { offers, unusable, declaredAs } = await look(environment);
  const lines: string[] = [];
  for (const offer of offers) {
    const { disks, label, owner } = offer;
    const declared = declaredAs(offer);
    const facts = [
      formatBytes(label.lengthSectors * SECTOR_BYTES),
      ...(label.isClustered ? ['clustered'] : []),
      ...(owner === null ? [] : [`up on ${owner}`]),
      ...(disks.isSplit ? ['its legs were used apart'] : []),
      declared === undefined ? `dmlogctl import ${label.name}` : `declared here as ${declared}`,
    ];
    lines.push(`${label.name} (${logUuidOf(label.mirror)}): ${facts.join(', ')}`);
    const read = await disks.withCopies({ isWritable: false }, (copies) => copies.read()).catch(() => null);
    const strangers = disks.strangers(read?.record ?? null);
    for (const disk of disks.all)
      lines.push(
        `  ${disk.path}: ${strangers.get(disk) ?? (disk === disks.witness ? 'the witness' : 'a leg')}`,
      );
  }
  if (offers.length === 0) lines.push('no disk that is not in use has the label of a mirror');
  environment.out([...lines, ...unusable].map((line) => `${line}\n`).join(''));
  return ExitCode.OK;
}

/** `import`: declares the mirror with this name or uuid in its labels, and starts it. */
export async function importLabelled(
  path: string,
  flags: ImportFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  const refusal = (exitCode: ExitCode, why: string) =>
    new CommandFailure(exitCode, `${why}; nothing was changed`);
  const { offers, declared, declaredAs } = await look(environment);
  const [offer, ...more] = offers.filter(
    ({ label }) => label.name === path || logUuidOf(label.mirror) === path,
  );
  if (offer === undefined)
    throw refusal(
      ExitCode.NO_INPUT,
      `no disk that is not in use has a label of ${path}: dmlogctl import lists them`,
    );
  if (more.length > 0)
    throw refusal(
      ExitCode.USAGE,
      `several mirrors are called ${path}: give the uuid that dmlogctl import lists`,
    );
  const name = await newMirrorName(flags.as ?? offer.label.name, true, environment);
  const known = declaredAs(offer);
  if (known !== undefined) throw refusal(ExitCode.USAGE, `${path} is declared already: dmlogctl up ${known}`);
  if (declared.some((other) => other.name === name) || (await linesOf(name, environment)) !== null)
    throw refusal(ExitCode.USAGE, `this machine has another ${name}: give --as <name>`);
  if (offer.owner !== null && flags.force !== true)
    throw refusal(
      ExitCode.NOT_DONE,
      `the machine ${offer.owner} has ${path} up. Take it down there. If that machine is off for certain, give --force`,
    );
  const foreign = flags.force === true ? null : await whyForeign(offer.label, environment);
  if (foreign !== null && (await environment.isLogServed?.(logUuidOf(offer.label.mirror))) !== true)
    throw refusal(
      ExitCode.NOT_DONE,
      `${path} was not imported: ${foreign}. If no node there has it up, give --force`,
    );
  const declaration = declarationOf(name, offer.label);
  await writeDeclaration(
    environment.mirrorsDirectory ?? MIRRORS_DIRECTORY,
    name,
    formatDeclaration(declaration),
  );
  environment.out(`${name} is declared\n`);
  const start = { wait: 0, takeOver: flags.force === true };
  await startLabelled(declaration, start, connect, environment).finally(() =>
    followDeclarations(environment),
  );
  environment.out(`/dev/mapper/${name} is ready\n`);
  return ExitCode.OK;
}
