/** The commands that make, change and remove mirrors, and those that a boot calls. */

import {
  adjust,
  attachMirror,
  changeLegsInSteps,
  changeLog,
  detachMirror,
  down,
  type LegChange,
  mirrorName,
  mirrorNames,
  monitor,
  newMirrorName,
  REGION_SIZE_DEFAULT,
  removeMirror,
  type SaveFlags,
  up,
} from '@dmlog/mirrors/internal';
import { type Command, Option } from 'commander';
import { hide, show, units } from '../commands/boot.js';
import { mirrorCreate } from '../commands/create-destroy.js';
import type { Action, Environment } from '../shell/environment.js';
import { number } from '../shell/option-values.js';

type Add = (parent: Command, name: string, description: string, action: Action) => Command;

export function addDeclaredCommands(program: Command, add: Add, environment: Environment): void {
  const all = ['--all', 'all declared mirrors'] as const;
  const dryRun = ['--dry-run', 'print the dmsetup commands and do nothing'] as const;
  const wait = ['--wait <seconds>', 'wait this long for missing devices (default: as declared)'] as const;
  const force = [
    '--force',
    'start although no leg is known to have all data; overwrite what is on new legs',
  ] as const;
  add(
    program,
    'up [mirrors...]',
    'make mirrors that are declared in /etc/dmlog/mirrors.d',
    async ([names], flags, connect) => up(await mirrorNames(names, environment), flags, connect, environment),
  )
    .option(...all)
    .option(...wait, number)
    .option(...force)
    .option(
      '--from <leg>',
      'this leg is right: copy all its data to the others, and lose what only they have',
    )
    .option('--shrink', 'cut a clustered mirror to its declared size')
    .option('--take-over', 'the machine or cluster that the labels name does not use the mirror any more')
    .option(...dryRun);
  add(
    program,
    'down [mirrors...]',
    'remove declared mirrors; their declarations stay',
    async ([names], flags) => down(await mirrorNames(names, environment), flags, environment),
  )
    .option(...all)
    .option(...dryRun);
  add(
    program,
    'adjust [mirrors...]',
    'make mirrors match their declarations, while they are in use',
    async ([names], flags, connect) =>
      adjust(await mirrorNames(names, environment), flags, connect, environment),
  )
    .option(...all)
    .option(...wait, number)
    .option(...force)
    .option(...dryRun);
  add(
    program,
    'monitor',
    'give declared mirrors their spares when a leg or a log device has failed, until interrupted',
    (_args, flags, connect) => monitor(flags, connect, environment),
  ).option('--once', 'check once and exit');
  const leg = program.command('leg').description('change the legs of a mirror while it is in use');
  const change = (
    name: string,
    description: string,
    changeOf: (args: readonly string[]) => LegChange,
  ): void => {
    add(leg, name, description, async (args, flags, connect) => {
      const [mirror = '', ...tokens] = args as readonly string[];
      return changeLegsInSteps(
        await mirrorName(mirror, environment),
        changeOf(tokens),
        flags,
        connect,
        environment,
      );
    })
      .option('--no-wait', 'do not wait until the new leg has all data; an old leg is then removed at once')
      .option('--timeout <seconds>', 'wait at most this long', number, 7 * 86_400)
      .option('--force', 'overwrite existing data on the new leg')
      .option('--lose-writes', 'in a cluster: give up the old leg although no other has all data')
      .option(...dryRun);
  };
  change(
    'replace <mirror> <old> <new>',
    'copy a mirror to a new disk, which takes the place of an old one',
    ([old, next]) => ({
      old: old as string,
      new: next as string,
    }),
  );
  change('add <mirror> <new>', 'copy a mirror to one more disk', ([next]) => ({ new: next as string }));
  change('remove <mirror> <old>', 'take a disk out of a mirror', ([old]) => ({ old: old as string }));
}

export function addMirrorCommands(program: Command, add: Add): void {
  const mirror = program
    .command('mirror')
    .description("make mirrors with logs of the daemon, and move mirrors between its logs and the kernel's");
  const dryRun = ['--dry-run', 'print the dmsetup commands and do nothing'] as const;
  add(mirror, 'create <name>', 'make a mirror', async ([name], flags: SaveFlags, connect, environment) =>
    mirrorCreate(await newMirrorName(name, flags.save === true, environment), flags, connect, environment),
  )
    .requiredOption(
      '--leg <device...>',
      'its legs, the first one holds the data; "missing" in the place of one of two',
    )
    .option('--log <device>', "the log's device; without it the log is in memory only")
    .option(
      '--region-size <size>',
      'unit in which it is resynced: 512K, 1024s (sectors)',
      REGION_SIZE_DEFAULT,
    )
    .option('--size <size>', 'of the mirror (default: of its smallest leg)')
    .option(
      '--uuid <uuid>',
      "of the log (default: a new one; of a clustered log the name's own, on all nodes)",
    )
    .addOption(
      new Option('--sync <mode>', 'sync: copy everything; nosync: the legs are equal already').choices([
        'sync',
        'nosync',
      ]),
    )
    .option('--clustered', 'a log of clusterd, the same on all nodes')
    .option('--direct-reads', 'read straight from the legs: files are read many times faster')
    .option('--direct-writes', 'also write busy extents straight to the legs; needs --log')
    .option('--integrated-flush', 'send marks together with flushes')
    .option(
      '--no-handle-errors',
      'a failed leg or log lets writes through instead of holding them, and can lose them',
    )
    .option('--force', 'overwrite existing data on the log device or on further legs')
    .option('--save', 'declare it in /etc/dmlog/mirrors.d, so that it is made at each boot')
    .option(...dryRun);
  add(
    mirror,
    'attach <name>',
    "move a live mirror from the kernel's own log to the daemon's",
    async ([name], flags, connect, environment) =>
      attachMirror(await mirrorName(name, environment), flags, connect, environment),
  )
    .option('--uuid <uuid>', 'of the log (default: a new one)')
    .option('--integrated-flush', 'send marks together with flushes')
    .option(...dryRun);
  add(
    mirror,
    'handover <name>',
    "move a live mirror from the daemon's log to the kernel's own",
    async ([name], flags, _connect, environment) =>
      detachMirror(await mirrorName(name, environment), flags, environment),
  ).option(...dryRun);
  add(
    mirror,
    'log <name> <device>',
    'give a live mirror a log device in the place of one that has failed, or a further one',
    async ([name, device], flags, connect, environment) =>
      changeLog(await mirrorName(name, environment), device ?? '', flags, connect, environment),
  )
    .option('--add', 'keep a further copy of the log on the device')
    .option('--remove', 'stop keeping a copy on the device; "missing": on one that is gone')
    .option('--force', 'overwrite existing data on the device')
    .option(...dryRun);
  add(
    mirror,
    'remove <name>',
    'remove a mirror; its legs and log stay as they are',
    async ([name], flags, _connect, environment) =>
      removeMirror(await mirrorName(name, environment), flags, environment),
  ).option(...dryRun);
}

export function addBootCommands(add: (name: string, description: string, action: Action) => Command): void {
  add(
    'hide',
    'tell udev which devices belong to declared mirrors, so that no leg is mistaken for its mirror',
    (_args, _flags, _connect, environment) => hide(environment),
  );
  add(
    'show <mirror>',
    'print a declaration as it is understood',
    async ([name], _flags, _connect, environment) => show(await mirrorName(name, environment), environment),
  );
  add(
    'units <directory>',
    'write the drop-ins with which systemd starts declared mirrors; its generator calls this',
    ([directory], _flags, _connect, environment) => units(directory, environment),
  );
}
