import { Connection, LOG_EVENTS } from '@dmlog/control';
import { answering, COLUMNS } from '@dmlog/control/internal';
import { addCompletion, LOG_LEVELS, manPage } from '@dmlog/daemon/internal';
import {
  askingPermits,
  daemonRequests,
  logName,
  logNames,
  recover,
  refresh,
  SCRUB_RATE_DEFAULT,
  scrubMirror,
  waitInSync,
} from '@dmlog/mirrors/internal';
import { RequestType } from '@dmlog/protocol';
import { Command, Option } from 'commander';
import { fenced, flush, settings, trace, watch } from './commands/daemon-commands.js';
import { doctor } from './commands/doctor.js';
import { inspect, verify } from './commands/inspect.js';
import { repair } from './commands/repair.js';
import { type StatusFlags, status } from './commands/status.js';
import type { Action } from './program/action.js';
import { addBootCommands } from './program/boot-commands.js';
import { addLabelCommands } from './program/label-commands.js';
import { addDeclaredCommands, addMirrorCommands } from './program/mirror-commands.js';
import type { Environment } from './shell/environment.js';
import { columnNames, number, upperCase, wholeNumber } from './shell/option-values.js';
import { CLUSTER_COLUMNS, LEG_COLUMNS, STATUS_COLUMNS } from './views/status-table.js';
import { top } from './views/top-screen.js';

/** One line per exit code, for help and manual. */
export const EXIT_CODE_TEXTS: readonly (readonly [code: number, text: string])[] = [
  [0, 'done; nothing is wrong'],
  [
    1,
    'what was looked at is not as it should be (verify, repair without --write, inspect --difference, scrub, doctor, replay)',
  ],
  [64, 'wrong command line'],
  [65, 'the file or device holds no log image, no trace, or no declaration of a mirror'],
  [66, 'there is no such file, device, log or mirror'],
  [69, 'no daemon answers'],
  [70, 'internal error: please report it'],
  [71, 'dmsetup, a file or a device failed'],
  [75, 'not done in time: try again'],
  [77, 'missing rights: run as root'],
];

import manifest from '../package.json' with { type: 'json' };

export const EXIT_CODES_HELP = `\nExit codes:\n${EXIT_CODE_TEXTS.map(([code, text]) => `  ${String(code).padEnd(4)} ${text}`).join('\n')}`;

const titles = (columns: typeof STATUS_COLUMNS): string => columns.map(({ title }) => title).join(', ');
const MANUAL: Parameters<typeof manPage>[1] = {
  exitCodes: EXIT_CODE_TEXTS,
  sections: [
    [
      'COLUMNS',
      `Of status in a pipe, in this order; new ones come at the end: ${titles(STATUS_COLUMNS)}. Where a log is clustered, also: ${titles(CLUSTER_COLUMNS)}. Where dmsetup answers, last: ${titles(LEG_COLUMNS)}. On a terminal those that fit: name, health of the mirror, how much is in sync and how fast the rest comes first.`,
    ],
  ],
  seeAlso: ['singled', 'clusterd', 'dmsetup'],
};

/** The command line: help, manual and completion are made from it. `done` is told the exit code. */
export function commandLine(surroundings: Environment, done: (exitCode: number) => void): Command {
  const program = new Command('dmlogctl')
    .description('Looks after device-mapper userspace dirty logs.')
    .version(manifest.version)
    .option(
      '--runtime-dir <directory>',
      'where the daemon keeps its state and control socket (default: /run/dmlog)',
    )
    .option(
      '--control-socket <path>',
      'control socket of the daemon (default: singled.sock or clusterd.sock in the runtime directory)',
    )
    .addHelpText('after', EXIT_CODES_HELP);
  const connection = (): Connection => new Connection(program.opts());
  const environment: Environment = {
    ...daemonRequests(connection),
    ...surroundings,
    dmsetup: askingPermits(surroundings.dmsetup, connection),
  };
  const does = (command: Command, action: Action): Command =>
    command.allowExcessArguments(false).action(async (...given: unknown[]) => {
      const flags = given[given.length - 2];
      done(
        await action(
          given.slice(0, -2) as unknown as readonly [never],
          flags as never,
          connection,
          environment,
        ),
      );
    });
  const add = (parent: Command, name: string, description: string, action: Action): Command =>
    does(parent.command(name).description(description), action);
  const optionalLog = async (argument: string | undefined): Promise<string | undefined> =>
    argument === undefined ? undefined : logName(argument, environment);

  does(
    program.command('status', { isDefault: true }),
    async (_args, flags: StatusFlags & { wait?: number }, to) =>
      status(
        flags.wait === undefined ? to() : await answering(to, flags.wait, environment.signal),
        flags,
        environment,
      ),
  )
    .description('show the logs: how much is in sync, how fast the rest comes, the cluster')
    .option('--json', 'print what the daemon answers, with rates, as JSON')
    .option('--no-rate', 'answer at once: do not look twice while something is resynced')
    .addOption(new Option('--wide', 'all columns, however wide that is').conflicts('json'))
    .addOption(
      new Option(
        '--columns <name,name…>',
        `these columns and nothing else: ${Object.keys(COLUMNS).join(', ')}`,
      )
        .argParser(columnNames)
        .conflicts(['json', 'wide']),
    )
    .option('--wait <seconds>', 'wait so long for a daemon that has just been started', number);
  add(
    program,
    'wait [mirrors...]',
    'wait until mirrors are in sync; ends at once where one cannot be, and says why',
    async ([mirrors], flags: { timeout: number }, to) =>
      waitInSync(to(), await logNames(mirrors, environment), flags, environment),
  ).option('--timeout <seconds>', 'wait so long at most', number, 3600);
  add(
    program,
    'watch',
    'print events as they happen, one JSON line each, until interrupted',
    (_args, flags: { event?: string[] }, to) =>
      watch(to(), flags.event === undefined ? {} : { events: flags.event }, environment),
  ).addOption(new Option('--event <name...>', 'only these events').choices([...LOG_EVENTS]));
  add(program, 'top', 'live view of the logs: region maps, rates, latencies; q ends it', (_args, flags, to) =>
    top(to(), flags, environment),
  ).option('--interval <seconds>', 'between two looks', number, 1);
  add(program, 'trace [log]', 'show requests and replies as they pass', async ([log], flags, to) =>
    trace(to(), await optionalLog(log), flags, environment),
  )
    .addOption(
      new Option('--type <name...>', 'only these requests')
        .choices(Object.keys(RequestType))
        .argParser(upperCase),
    )
    .option('--write <file>', 'write them to a file in the trace format instead')
    .option('--count <n>', 'end after so many requests', wholeNumber);
  add(
    program,
    'inspect <image>',
    'show the on-disk image of a log: counts, map, differences',
    ([image], flags) => inspect(image, flags, environment),
  )
    .option('--map', 'draw a map of its regions')
    .option('--png <file>', 'draw it into a PNG file')
    .option('--difference <other>', 'compare with another image; exit code 1 where they differ')
    .option('--json', 'print JSON');
  add(
    program,
    'verify <image>',
    'check the on-disk image of a log; exit code 1 where something is wrong',
    ([image], flags) => verify(image, flags, environment),
  )
    .option('--regions <n>', 'it must have so many regions', wholeNumber)
    .option('--clean', 'all regions must be clean')
    .option('--json', 'print JSON');
  add(
    program,
    'repair <image>',
    'show what would make a damaged image one that is accepted, or do it; never makes a region clean',
    ([image], flags) => repair(image, flags, environment),
  )
    .option('--tentative', 'show it and write nothing: so it is without --write, too')
    .addOption(new Option('--write', 'do it, after it was shown').conflicts('tentative'))
    .option(
      '--regions <n>',
      'the mirror has so many regions; needed where the header is damaged',
      wholeNumber,
    )
    .option('--dirty <region...>', 'make these dirty, too: 7, 3-9 or 3-5,9')
    .option('--all-dirty', 'make all dirty: everything is copied')
    .option(
      '--backup <file>',
      'keep the bytes as they were there (default: <image>.<time>.before-repair, in this folder)',
    )
    .addOption(new Option('--json', 'print JSON').conflicts('write'));
  add(
    program,
    'flush [log]',
    'give up what lazy clear keeps dirty, and wait until the log device says so',
    async ([log], flags, to) => flush(to(), await optionalLog(log), flags, environment),
  )
    .option('--timeout <seconds>', 'wait so long at most', number, 10)
    .option('--json', 'print JSON');
  add(program, 'fenced <node>', 'confirm that a lost node is switched off', ([node], _flags, to) =>
    fenced(to(), node, environment),
  );
  add(
    program,
    'refresh [logs...]',
    'load the tables of mirrors again, while they are in use',
    async ([logs], flags, to) => refresh(to(), await logNames(logs, environment), flags, environment),
  )
    .option('--all', 'of all logs')
    .option('--dry-run', 'print the dmsetup commands and do nothing');
  add(
    program,
    'recover [logs...]',
    'refresh mirrors with a failed leg, or with regions that nobody resyncs, and wait until all is in sync',
    async ([logs], flags, to) => recover(to(), await logNames(logs, environment), flags, environment),
  )
    .option('--timeout <seconds>', 'wait so long at most', number, 3600)
    .option('--dry-run', 'print the dmsetup commands and do nothing');
  add(
    program,
    'scrub <mirror>',
    'compare the legs of a mirror while it is in use; exit code 1 where they differ',
    async ([mirror], flags, to) => scrubMirror(await logName(mirror, environment), flags, to(), environment),
  )
    .option('--rate <size>', 'read so much of each leg a second, or max', SCRUB_RATE_DEFAULT)
    .option('--repair <leg>', 'where they differ, copy what this leg holds to the others')
    .option('--restart', 'start at the beginning, not where the last scrub was stopped')
    .option('--json', 'print JSON');
  addLabelCommands((...command) => add(program, ...command));
  addDeclaredCommands(program, add, environment);
  addBootCommands((...command) => add(program, ...command));
  add(program, 'settings', 'show settings of the daemon, or change them until its end', (_args, flags, to) =>
    settings(to(), flags, environment),
  )
    .option('--lazy-clear-ms <n>', 'keep cleared regions dirty so long; 0 is off', wholeNumber)
    .option('--lazy-clear-regions-max <n>', 'regions of a log that may wait so', wholeNumber)
    .option(
      '--mark-ahead-bytes <n>',
      'mark so much of a mirror ahead of sequential writes; 0 is off',
      wholeNumber,
    )
    .option('--hot-bytes-max <n>', 'let no more of each mirror be hot; 0 is none', wholeNumber)
    .option('--resync-rate-max <n>', 'copy no more of each mirror; 0 is no limit', wholeNumber)
    .addOption(new Option('--log-level <level>', 'lines that the daemon writes').choices([...LOG_LEVELS]))
    .option('--json', 'print JSON');
  addMirrorCommands(program, add);
  add(program, 'doctor', 'look for what is wrong on this machine, and say what to do', (_args, flags, to) =>
    doctor(to(), flags, environment),
  ).option('--json', 'print JSON');
  add(
    program,
    'replay <trace>',
    'ask a fresh log what a recorded kernel asked, without a kernel, and compare the answers',
    async ([file], flags) => (await import('./with-daemon.js')).replay(file, flags, environment),
  ).option('--verbose', 'show every request');
  add(
    program,
    'demo',
    'show page, status and top with mirrors of a modelled kernel: no device is touched, no rights are needed',
    async (_args, flags: { http: string }) => (await import('./with-daemon.js')).demo(flags, environment),
  ).option('--http <address>', 'where the page is served', '127.0.0.1:0');
  addCompletion(program, environment.out);
  add(program, 'man', 'print the manual page (man -l -)', async () => {
    environment.out(manPage(program, MANUAL));
    return 0;
  });
  return program;
}
