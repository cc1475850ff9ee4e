/**
 * The commands of dmlogctl. To add one:
 *
 * 1. Declare it in {@link commandLine}, or with its group in `program/`.
 * 2. Put its code into `commands/`, where small or related commands share a file. Code that works on mirrors or
 *    their disks goes into `packages/mirrors`, and is exported from `internal.ts` there.
 * 3. If it needs a new request to the daemon, add that to `operatorMethods` in the daemon's `admin/methods.ts`.
 * 4. Give the command, and the request, a row in docs/reference/dmlogctl.md, and a test in `../test`.
 *
 * `fenced` in `commands/daemon-commands.ts` is a small example. Live displays such as `top` are in `views/`.
 */

import { Connection, LOG_EVENTS } from '@dmlog/control';
import { COLUMNS, waitForDaemon } from '@dmlog/control/internal';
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
import manifest from '../package.json' with { type: 'json' };
import { fenced, flush, settings, watch } from './commands/daemon-commands.js';
import { doctor } from './commands/doctor.js';
import { inspect, verify } from './commands/inspect.js';
import { repair } from './commands/repair.js';
import { type StatusFlags, status } from './commands/status.js';
import { trace } from './commands/trace.js';
import { addLabelCommands } from './program/label-commands.js';
import { addBootCommands, addDeclaredCommands, addMirrorCommands } from './program/mirror-commands.js';
import type { Action, Environment } from './shell/environment.js';
import { columnNames, number, upperCase, wholeNumber } from './shell/option-values.js';
import { CLUSTER_COLUMNS, LEG_COLUMNS, STATUS_COLUMNS } from './views/status-table.js';
import { top } from './views/top-screen.js';

/** One line per exit code, for help and manual. */
export const EXIT_CODE_TEXTS: readonly (readonly [code: number, text: string])[] = [
  [0, 'done; nothing is wrong'],
  [
    1,
    'a check found a problem (verify, repair without --write, inspect --difference, scrub, doctor, replay)',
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

export const EXIT_CODES_HELP = `\nExit codes:\n${EXIT_CODE_TEXTS.map(([code, text]) => `  ${String(code).padEnd(4)} ${text}`).join('\n')}`;

const titles = (columns: typeof STATUS_COLUMNS): string => columns.map(({ title }) => title).join(', ');
const MANUAL: Parameters<typeof manPage>[1] = {
  exitCodes: EXIT_CODE_TEXTS,
  sections: [
    [
      'COLUMNS',
      `Of status in a pipe, in this order; new ones come at the end: ${titles(STATUS_COLUMNS)}. Where a log is clustered, also: ${titles(CLUSTER_COLUMNS)}. Where dmsetup answers, last: ${titles(LEG_COLUMNS)}. A terminal shows the columns that fit, starting with the mirror's name, health, share in sync and resync progress.`,
    ],
  ],
  seeAlso: ['singled', 'clusterd', 'dmsetup'],
};

/** The command line: help, manual and completion are made from it. `done` receives the exit code. */
export function commandLine(context: Environment, done: (exitCode: number) => void): Command {
  const program = new Command('dmlogctl')
    .description('Manages device-mapper userspace dirty logs.')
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
    ...context,
    dmsetup: askingPermits(context.dmsetup, connection),
  };
  const bind = (command: Command, action: Action): Command =>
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
    bind(parent.command(name).description(description), action);
  const optionalLog = async (argument: string | undefined): Promise<string | undefined> =>
    argument === undefined ? undefined : logName(argument, environment);

  bind(
    program.command('status', { isDefault: true }),
    async (_args, flags: StatusFlags & { wait?: number }, connect) =>
      status(
        flags.wait === undefined
          ? connect()
          : (await waitForDaemon(connect, flags.wait, environment.signal)).connection,
        flags,
        environment,
      ),
  )
    .description('show the logs: how much is in sync, the resync rate, and the cluster')
    .option('--json', 'print what the daemon answers, with rates, as JSON')
    .option('--no-rate', 'answer at once: do not measure the rate of a resync')
    .addOption(new Option('--wide', 'all columns, however wide that is').conflicts('json'))
    .addOption(
      new Option(
        '--columns <name,name…>',
        `these columns and nothing else: ${Object.keys(COLUMNS).join(', ')}`,
      )
        .argParser(columnNames)
        .conflicts(['json', 'wide']),
    )
    .option('--wait <seconds>', 'wait this long for a daemon that has just been started', number);
  add(
    program,
    'wait [mirrors...]',
    'wait until mirrors are in sync; fails at once, with the reason, if one cannot get there',
    async ([mirrors], flags: { timeout: number }, connect) =>
      waitInSync(connect(), await logNames(mirrors, environment), flags, environment),
  ).option('--timeout <seconds>', 'wait at most this long', number, 3600);
  add(
    program,
    'watch',
    'print events as they happen, one JSON line each, until interrupted',
    (_args, flags: { event?: string[] }, connect) =>
      watch(connect(), flags.event === undefined ? {} : { events: flags.event }, environment),
  ).addOption(new Option('--event <name...>', 'only these events').choices([...LOG_EVENTS]));
  add(
    program,
    'top',
    'live view of the logs: region maps, rates, latencies; q ends it',
    (_args, flags, connect) => top(connect(), flags, environment),
  ).option('--interval <seconds>', 'time between updates', number, 1);
  add(program, 'trace [log]', 'show requests and replies as they pass', async ([log], flags, connect) =>
    trace(connect(), await optionalLog(log), flags, environment),
  )
    .addOption(
      new Option('--type <name...>', 'only these requests')
        .choices(Object.keys(RequestType))
        .argParser(upperCase),
    )
    .option('--write <file>', 'write them to a file in the trace format instead')
    .option('--count <n>', 'end after this many requests', wholeNumber);
  add(
    program,
    'inspect <image>',
    'show the on-disk image of a log: counts, map, differences',
    ([image], flags) => inspect(image, flags, environment),
  )
    .option('--map', 'draw a map of its regions')
    .option('--png <file>', 'draw it into a PNG file')
    .option('--difference <other>', 'compare with another image; exit code 1 if they differ')
    .option('--json', 'print JSON');
  add(
    program,
    'verify <image>',
    'check the on-disk image of a log; exit code 1 if something is wrong',
    ([image], flags) => verify(image, flags, environment),
  )
    .option('--regions <n>', 'the image must have this many regions', wholeNumber)
    .option('--clean', 'all regions must be clean')
    .option('--json', 'print JSON');
  add(
    program,
    'repair <image>',
    'show or make the changes that a damaged image needs to be accepted; never makes a region clean',
    ([image], flags) => repair(image, flags, environment),
  )
    .option('--tentative', 'show the changes and write nothing (the default)')
    .addOption(new Option('--write', 'show the changes, and write them').conflicts('tentative'))
    .option('--regions <n>', 'the region count of the mirror; needed if the header is damaged', wholeNumber)
    .option('--dirty <region...>', 'make these dirty, too: 7, 3-9 or 3-5,9')
    .option('--all-dirty', 'make all dirty: everything is copied')
    .option(
      '--backup <file>',
      'save the old bytes in this file (default: <image>.<time>.before-repair, in the current directory)',
    )
    .addOption(new Option('--json', 'print JSON').conflicts('write'));
  add(
    program,
    'flush [log]',
    'clean the regions that lazy clear keeps dirty, and wait until the log device is written',
    async ([log], flags, connect) => flush(connect(), await optionalLog(log), flags, environment),
  )
    .option('--timeout <seconds>', 'wait at most this long', number, 10)
    .option('--json', 'print JSON');
  add(program, 'fenced <node>', 'confirm that a lost node is switched off', ([node], _flags, connect) =>
    fenced(connect(), node, environment),
  );
  add(
    program,
    'refresh [logs...]',
    'reload the tables of mirrors while they are in use',
    async ([logs], flags, connect) =>
      refresh(connect(), await logNames(logs, environment), flags, environment),
  )
    .option('--all', 'refresh all logs')
    .option('--dry-run', 'print the dmsetup commands and do nothing');
  add(
    program,
    'recover [logs...]',
    'refresh mirrors with a failed leg, or with regions that are not being resynced, and wait until all is in sync',
    async ([logs], flags, connect) =>
      recover(connect(), await logNames(logs, environment), flags, environment),
  )
    .option('--timeout <seconds>', 'wait at most this long', number, 3600)
    .option('--forget-lost', 'stop reporting the sectors that a copy has lost')
    .option('--dry-run', 'print the dmsetup commands and do nothing');
  add(
    program,
    'scrub <mirror>',
    'compare the legs of a mirror while it is in use; exit code 1 if they differ',
    async ([mirror], flags, connect) =>
      scrubMirror(await logName(mirror, environment), flags, connect(), environment),
  )
    .option('--rate <size>', 'read this much of each leg per second, or max', SCRUB_RATE_DEFAULT)
    .option('--repair <leg>', 'where they differ, copy what this leg holds to the others')
    .option('--restart', 'start at the beginning, not where the last scrub was stopped')
    .option('--json', 'print JSON');
  addLabelCommands((...command) => add(program, ...command));
  addDeclaredCommands(program, add, environment);
  addBootCommands((...command) => add(program, ...command));
  add(
    program,
    'settings',
    'show settings of the daemon, or change them until it exits',
    (_args, flags, connect) => settings(connect(), flags, environment),
  )
    .option('--lazy-clear-ms <n>', 'keep cleared regions dirty this long; 0 is off', wholeNumber)
    .option(
      '--lazy-clear-regions-max <n>',
      'the most regions of a log that lazy clear keeps dirty',
      wholeNumber,
    )
    .option(
      '--mark-ahead-bytes <n>',
      'mark this much of a mirror ahead of sequential writes; 0 is off',
      wholeNumber,
    )
    .option('--hot-bytes-max <n>', 'the most bytes of each mirror that may be hot; 0 is none', wholeNumber)
    .option(
      '--resync-rate-max <n>',
      'the most bytes per second that each resync copies; 0 is no limit',
      wholeNumber,
    )
    .addOption(new Option('--log-level <level>', 'how much the daemon logs').choices([...LOG_LEVELS]))
    .option('--json', 'print JSON');
  addMirrorCommands(program, add);
  add(program, 'doctor', 'check this machine for problems, and say what to do', (_args, flags, connect) =>
    doctor(connect(), flags, environment),
  ).option('--json', 'print JSON');
  add(
    program,
    'replay <trace>',
    'send the recorded requests to a fresh log, without a kernel, and compare the answers',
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
