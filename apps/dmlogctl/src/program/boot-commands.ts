/** The commands that systemd and Pacemaker call. */

import { mirrorName } from '@dmlog/mirrors/internal';
import type { Command } from 'commander';
import { hide, show, units } from '../commands/boot.js';
import type { Action } from './action.js';

export function addBootCommands(add: (name: string, description: string, action: Action) => Command): void {
  add(
    'hide',
    'tell udev which devices belong to declared mirrors, so that no leg is taken for its mirror',
    (_args, _flags, _to, environment) => hide(environment),
  );
  add('show <mirror>', 'print a declaration as it is understood', async ([name], _flags, _to, environment) =>
    show(await mirrorName(name, environment), environment),
  );
  add(
    'units <directory>',
    'write the drop-ins with which systemd starts declared mirrors; its generator calls this',
    ([directory], _flags, _to, environment) => units(directory, environment),
  );
}
