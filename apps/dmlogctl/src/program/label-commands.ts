import {
  convertMirror,
  createLabelled,
  examineDisk,
  growLabelled,
  importLabelled,
  listImports,
  mirrorName,
  newMirrorName,
} from '@dmlog/mirrors/internal';
import type { Command } from 'commander';
import { destroy } from '../commands/create-destroy.js';
import { adviseOnBoot } from '../doctor/next-boot.js';
import type { Action } from '../shell/environment.js';
import { number } from '../shell/option-values.js';

/** The commands that write and read labels. */
export function addLabelCommands(add: (name: string, description: string, action: Action) => Command): void {
  add(
    'create <name> <disks...>',
    'make a mirror of empty disks, declare it and start it',
    async ([argument, disks], flags, connect, environment) => {
      const name = await newMirrorName(argument, true, environment);
      const exitCode = await createLabelled(name, disks ?? [], flags, connect, environment);
      await adviseOnBoot(name, environment);
      return exitCode;
    },
  )
    .option('--clustered', 'several nodes use it at once')
    .option('--size <size>', 'of the mirror (default: all that the smallest disk has room for)')
    .option(
      '--witness <device>',
      'a device of 1 MiB that records whether a lone leg has all data (default: a file on this machine)',
    )
    .option('--force', 'overwrite existing data on the disks');
  add(
    'destroy <mirror>',
    'remove a labelled mirror permanently, and wipe its labels',
    async ([name], flags, _connect, environment) =>
      destroy(await mirrorName(name, environment), flags, environment),
  ).option('--yes', 'do not ask');
  add(
    'grow <mirror>',
    'enlarge a labelled mirror while it is in use, in a cluster on all nodes',
    async ([name], flags, connect, environment) =>
      growLabelled(await mirrorName(name, environment), flags, connect, environment),
  ).option('--size <size>', 'its new size (default: all that the smallest leg has room for)');
  add('examine <disk>', 'show the label of a disk', ([disk], flags, _connect, environment) =>
    examineDisk(disk, flags, environment),
  ).option('--json', 'print JSON');
  add(
    'import [mirror]',
    'list the mirrors on disks that were labelled elsewhere, or declare and start one',
    ([argument], flags, connect, environment) =>
      argument === undefined
        ? listImports(environment)
        : importLabelled(argument, flags, connect, environment),
  )
    .option('--as <name>', 'its name on this machine')
    .option('--force', 'you are sure that the machine that has it up is powered off');
  add(
    'convert <mirror> <disks...>',
    'move a bare mirror to empty disks while it is in use, and label them',
    async ([name, disks], flags, connect, environment) =>
      convertMirror(await newMirrorName(name, true, environment), disks ?? [], flags, connect, environment),
  )
    .option('--witness <device>', 'as for create')
    .option('--force', 'overwrite existing data on the disks')
    .option('--timeout <seconds>', 'wait at most this long for the copy', number, 7 * 86_400);
}
