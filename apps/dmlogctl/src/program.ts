import { addCompletion, COLUMNS, LOG_EVENTS, LOG_LEVELS, manPage } from '@dmlog/daemon';
import { RequestType } from '@dmlog/protocol';
import { Command, Option } from 'commander';
import manifest from '../package.json' with { type: 'json' };
import { adjust } from './commands/adjust.js';
import { fenced, flush, settings, trace, watch } from './commands/daemon-commands.js';
import { doctor } from './commands/doctor.js';
import { inspect, verify } from './commands/inspect.js';
import { changeLegs, type LegChange } from './commands/leg.js';
import { giveLog } from './commands/log-device.js';
import { REGION_SIZE_DEFAULT, removeMirror } from './commands/mirror.js';
import { attachMirror, handOverMirror } from './commands/mirror-log.js';
import { monitor } from './commands/monitor.js';
import { recover } from './commands/recover.js';
import { refresh } from './commands/refresh.js';
import { repair } from './commands/repair.js';
import { createAndSave } from './commands/save.js';
import { SCRUB_RATE_DEFAULT, scrubMirror } from './commands/scrub.js';
import { type StatusFlags, status } from './commands/status.js';
import { CLUSTER_COLUMNS, LEG_COLUMNS, STATUS_COLUMNS } from './commands/status-table.js';
import { top } from './commands/top.js';
import { down, up } from './commands/up.js';
import { waitInSync } from './commands/wait.js';
import { answering, Connection } from './connection.js';
import type { Environment } from './environment.js';
import { EXIT_CODE_TEXTS } from './exit-codes.js';
import { columnNames, number, upperCase, wholeNumber } from './option-values.js';

/** What a command does, with its arguments and options as commander gives them. */
type Action = (
  args: readonly [never, ...never[]],
  flags: never,
  connection: () => Connection,
  environment: Environment,
) => Promise<number>;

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
  const environment: Environment = { legNotes: () => connection().legNotes(), ...surroundings };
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
    ([mirrors], flags: { timeout: number }, to) => waitInSync(to(), mirrors, flags, environment),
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
  add(program, 'trace [log]', 'show requests and replies as they pass', ([log], flags, to) =>
    trace(to(), log, flags, environment),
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
    ([log], flags, to) => flush(to(), log, flags, environment),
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
    ([logs], flags, to) => refresh(to(), logs, flags, environment),
  )
    .option('--all', 'of all logs')
    .option('--dry-run', 'print the dmsetup commands and do nothing');
  add(
    program,
    'recover [logs...]',
    'refresh mirrors with a failed leg, or with regions that nobody resyncs, and wait until all is in sync',
    ([logs], flags, to) => recover(to(), logs, flags, environment),
  )
    .option('--timeout <seconds>', 'wait so long at most', number, 3600)
    .option('--dry-run', 'print the dmsetup commands and do nothing');
  add(
    program,
    'scrub <mirror>',
    'compare the legs of a mirror while it is in use; exit code 1 where they differ',
    ([mirror], flags, to) => scrubMirror(mirror, flags, to(), environment),
  )
    .option('--rate <size>', 'read so much of each leg a second, or max', SCRUB_RATE_DEFAULT)
    .option('--repair <leg>', 'where they differ, copy what this leg holds to the others')
    .option('--json', 'print JSON');
  addDeclaredCommands(program, add, environment);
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

function addDeclaredCommands(
  program: Command,
  add: (parent: Command, name: string, description: string, action: Action) => Command,
  environment: Environment,
): void {
  const all = ['--all', 'of all that are declared'] as const;
  const dryRun = ['--dry-run', 'print the dmsetup commands and do nothing'] as const;
  const wait = [
    '--wait <seconds>',
    'wait so long for devices that are missing (default: as declared)',
  ] as const;
  const force = [
    '--force',
    'begin though no leg is known to have all data; overwrite what is on new legs',
  ] as const;
  add(
    program,
    'up [mirrors...]',
    'make mirrors that are declared in /etc/dmlog/mirrors.d',
    ([names], flags, to) => up(names, flags, to, environment),
  )
    .option(...all)
    .option(...wait, number)
    .option(...force)
    .option(...dryRun);
  add(program, 'down [mirrors...]', 'remove declared mirrors; their declarations stay', ([names], flags) =>
    down(names, flags, environment),
  )
    .option(...all)
    .option(...dryRun);
  add(
    program,
    'adjust [mirrors...]',
    'bring mirrors to what their declarations say, while they are in use',
    ([names], flags, to) => adjust(names, flags, to, environment),
  )
    .option(...all)
    .option(...wait, number)
    .option(...force)
    .option(...dryRun);
  add(
    program,
    'monitor',
    'give declared mirrors their spares when a leg or a log device has failed, until interrupted',
    (_args, flags, to) => monitor(flags, to, environment),
  ).option('--once', 'look once and end');
  const leg = program.command('leg').description('change the legs of a mirror while it is in use');
  const change = (
    name: string,
    description: string,
    changeOf: (words: readonly string[]) => LegChange,
  ): void => {
    add(leg, name, description, (args, flags, to) => {
      const [mirror = '', ...words] = args as readonly string[];
      return changeLegs(mirror, changeOf(words), flags, to, environment);
    })
      .option('--no-wait', 'end at once, and not when the new leg has all data')
      .option('--timeout <seconds>', 'wait so long at most', number, 7 * 86_400)
      .option('--force', 'overwrite what stands on the new leg')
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

function addMirrorCommands(
  program: Command,
  add: (parent: Command, name: string, description: string, action: Action) => Command,
): void {
  const mirror = program
    .command('mirror')
    .description("make mirrors with logs of the daemon, and move mirrors between its logs and the kernel's");
  const dryRun = ['--dry-run', 'print the dmsetup commands and do nothing'] as const;
  add(mirror, 'create <name>', 'make a mirror', ([name], flags, to, environment) =>
    createAndSave(name, flags, to, environment),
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
    .option('--integrated-flush', 'marks ride in flushes')
    .option(
      '--no-handle-errors',
      'a failed leg or log lets writes through instead of holding them, and can lose them',
    )
    .option('--force', 'overwrite what stands on the log device or on further legs')
    .option('--save', 'declare it in /etc/dmlog/mirrors.d, so that it is made at each boot')
    .option(...dryRun);
  add(
    mirror,
    'attach <name>',
    "move a live mirror from the kernel's own log to the daemon's",
    ([name], flags, to, environment) => attachMirror(name, flags, to, environment),
  )
    .option('--uuid <uuid>', 'of the log (default: a new one)')
    .option('--integrated-flush', 'marks ride in flushes')
    .option(...dryRun);
  add(
    mirror,
    'handover <name>',
    "move a live mirror from the daemon's log to the kernel's own",
    ([name], flags, _to, environment) => handOverMirror(name, flags, environment),
  ).option(...dryRun);
  add(
    mirror,
    'log <name> <device>',
    'give a log device to a live mirror whose own has failed',
    ([name, device], flags, _to, environment) => giveLog(name, device ?? '', flags, environment),
  )
    .option('--force', 'overwrite what stands on the device')
    .option(...dryRun);
  add(
    mirror,
    'remove <name>',
    'remove a mirror; its legs and log stay as they are',
    ([name], flags, _to, environment) => removeMirror(name, flags, environment),
  ).option(...dryRun);
}
