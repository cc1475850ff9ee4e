import { errorText, formatBytes, SECTOR_BYTES } from '@dmlog/base';
import type { Connection } from '@dmlog/control';
import { allTables } from '@dmlog/device-mapper';
import { logUuidOf } from '@dmlog/device-mapper/internal';
import type { Label } from '@dmlog/legs/internal';
import { CommandFailure, ExitCode, refusal } from '../common/failure.js';
import { declaredMirrors, MIRRORS_DIRECTORY, writeDeclaration } from '../declarations/files.js';
import { formatDeclaration } from '../declarations/schema.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { thisOwner } from '../labels/disks.js';
import { type FoundDisk, MirrorDisks, scanDisks } from '../labels/found-disks.js';
import { whyForeign } from '../labels/own-cluster.js';
import { dmsetupExitCode, linesOf } from '../tables/live-table.js';
import { newMirrorName } from '../tables/mirror-name.js';
import { updateUdevRules } from '../udev/hide.js';
import { bringUp } from './bring-up.js';
import { declarationOf } from './create-labelled.js';

/** The options of `dmlogctl import`. */
export interface ImportFlags {
  /** The name on this machine. Default: the label's. */
  readonly as?: string;
  /** The machine or cluster that the labels name does not use the mirror any more. */
  readonly force?: boolean;
}

interface Candidate {
  readonly disks: MirrorDisks;
  readonly label: Label;
  /** The other machine that has it up. */
  readonly owner: string | null;
}

async function scanForImports(environment: MirrorEnvironment) {
  // The scan skips what it cannot read. Without rights or dmsetup that would pass for "no labels".
  await allTables(environment.dmsetup).catch((cause: unknown) => {
    throw new CommandFailure(dmsetupExitCode(cause), `cannot scan for labels: ${errorText(cause)}`, {
      cause,
    });
  });
  const { disks, unusable } = await scanDisks(environment);
  const declared = await declaredMirrors(environment.mirrorsDirectory ?? MIRRORS_DIRECTORY);
  const candidates = [...new Set(disks.map(({ label }) => label.mirror))].map((mirror): Candidate => {
    const its = new MirrorDisks(mirror, disks);
    const { label } = its.newest ?? (its.all[0] as FoundDisk);
    const { owner } = label;
    return { disks: its, label, owner: owner === null || owner.id === thisOwner().id ? null : owner.name };
  });
  const declaredAs = ({ label }: Candidate): string | undefined =>
    declared.find(({ declaration }) => declaration?.uuid === logUuidOf(label.mirror))?.name;
  return { candidates, unusable, declared, declaredAs };
}

/** `import` without a name: the mirrors on disks that are not in use here. */
export async function listImports(environment: MirrorEnvironment): Promise<number> {
  const { candidates, unusable, declaredAs } = await scanForImports(environment);
  const lines: string[] = [];
  for (const candidate of candidates) {
    const { disks, label, owner } = candidate;
    const declared = declaredAs(candidate);
    const facts = [
      formatBytes(label.lengthSectors * SECTOR_BYTES),
      ...(label.isClustered ? ['clustered'] : []),
      ...(owner === null ? [] : [`up on ${owner}`]),
      ...(disks.isSplit ? ['its legs were used separately'] : []),
      declared === undefined ? `dmlogctl import ${label.name}` : `declared here as ${declared}`,
    ];
    lines.push(`${label.name} (${logUuidOf(label.mirror)}): ${facts.join(', ')}`);
    const read = await disks.withCopies({ isWritable: false }, (copies) => copies.read()).catch(() => null);
    const nonMembers = disks.nonMembers(read?.record ?? null);
    for (const disk of disks.all)
      lines.push(
        `  ${disk.path}: ${nonMembers.get(disk) ?? (disk === disks.witness ? 'the witness' : 'a leg')}`,
      );
  }
  if (candidates.length === 0) lines.push('no unused disk has the label of a mirror');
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
  const { candidates, declared, declaredAs } = await scanForImports(environment);
  const [candidate, ...more] = candidates.filter(
    ({ label }) => label.name === path || logUuidOf(label.mirror) === path,
  );
  if (candidate === undefined)
    throw refusal(`no unused disk has a label of ${path}: dmlogctl import lists them`, ExitCode.NO_INPUT);
  if (more.length > 0)
    throw refusal(`several mirrors are called ${path}: give the uuid that dmlogctl import lists`);
  const name = await newMirrorName(flags.as ?? candidate.label.name, true, environment);
  const known = declaredAs(candidate);
  if (known !== undefined) throw refusal(`${path} is declared already: dmlogctl up ${known}`);
  if (declared.some((other) => other.name === name) || (await linesOf(name, environment)) !== null)
    throw refusal(`this machine has another ${name}: give --as <name>`);
  if (candidate.owner !== null && flags.force !== true)
    throw refusal(
      `the machine ${candidate.owner} has ${path} up. Take it down there. If you are sure that it is powered off, give --force`,
      ExitCode.NOT_DONE,
    );
  const foreign = flags.force === true ? null : await whyForeign(candidate.label, environment);
  if (foreign !== null && (await environment.isLogServed?.(logUuidOf(candidate.label.mirror))) !== true)
    throw refusal(
      `${path} was not imported: ${foreign}. If no node there has it up, give --force`,
      ExitCode.NOT_DONE,
    );
  const declaration = declarationOf(name, candidate.label);
  await writeDeclaration(
    environment.mirrorsDirectory ?? MIRRORS_DIRECTORY,
    name,
    formatDeclaration(declaration),
  );
  environment.out(`${name} is declared\n`);
  const start = { wait: 0, takeOver: flags.force === true };
  await bringUp(declaration, start, connect, environment).finally(() => updateUdevRules(environment));
  environment.out(`/dev/mapper/${name} is ready\n`);
  return ExitCode.OK;
}
