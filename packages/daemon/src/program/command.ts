import { writeFileSync } from 'node:fs';
import { errorText } from '@dmlog/base';
import { ControlError, controlRequest, DaemonStatus, type Display, formatStatus } from '@dmlog/control';
import { CONFIG_DIR } from '@dmlog/control/internal';
import { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import { endProcess } from '../base/end-process.js';
import { EXIT_CODE_TEXTS, ExitCode, exitCodeOf } from '../base/exit-codes.js';
import { hardenForIoPath } from '../base/io-path.js';
import { createLogger, LOG_LEVELS } from '../base/logging.js';
import { loadConfig } from '../config/load.js';
import { type DaemonConfig, DEAD_LEGS_CHOICES, TRANSPORT_CHOICES } from '../config/schema.js';
import { runDaemon } from '../process/run.js';
import type { Serve } from '../upgrade/running-daemon.js';
import { addCompletion } from './completion.js';
import { manPage } from './man.js';

/** How long log lines may take to leave at the end of the process. */
const LOG_CLOSE_MS = 2000;
/** The same bound when the operator asks for an immediate end. */
const LAST_LINE_MS = 200;

/** What distinguishes one daemon's program from another. */
export interface Program {
  /** As it is called: `singled`. Names the control socket and the log lines, too. */
  readonly name: string;
  readonly description: string;
  readonly version: string;
  /** Starts to answer the kernel. */
  readonly serve: Serve;
}

/** A program and what it touches; tests give their own. */
export interface CommandEnvironment extends Program {
  readonly out: (text: string) => void;
  readonly error: (text: string) => void;
  /** What standard output is printed on; null or absent where it is a file or a pipe. */
  readonly display?: Display | null;
  /** Where a configuration file is looked for when none is named. Absent: nowhere. */
  readonly configDirectory?: string;
  /** Standard error is read by a person: lines are sentences, not JSON. */
  readonly isErrorTerminal?: boolean;
  /**
   * Prepares the process for the I/O path before the daemon starts, and returns what failed. May re-execute
   * the process. Default: no preparation.
   */
  readonly prepare?: () => string | null;
}

const MANUAL = {
  exitCodes: EXIT_CODE_TEXTS,
  sections: [
    [
      'SIGNALS',
      'SIGTERM and SIGINT end it; SIGHUP has the program and configuration on disk take its place.',
    ],
    [
      'FILES',
      '/etc/dmlog/singled.toml, /etc/dmlog/clusterd.toml: configuration, read where it is. /run/dmlog: runtime state, control socket and lock. An example of a configuration file is in /usr/share/doc/dmlog/examples.',
    ],
  ],
  seeAlso: ['dmlogctl', 'dmsetup'],
} as const;

interface RunFlags {
  config?: string;
  runtimeDir?: string;
  controlSocket?: string;
  logLevel?: string;
  http?: string;
  pollMicroseconds?: number;
  transport?: string;
  lazyClearMs?: number;
  markAheadBytes?: number;
  deadLegs?: string;
  unsafeAcceptUserRequests?: boolean;
}

/**
 * Runs the command line `args` (without node and script) and resolves with the exit code. Never rejects.
 * Without a subcommand it serves, in the foreground, until it is stopped.
 */
export async function runCommand(args: readonly string[], environment: CommandEnvironment): Promise<number> {
  let exitCode: number = ExitCode.OK;
  const program = commandLine(environment);
  program.action(async (flags: RunFlags) => {
    exitCode = await run(flags, environment);
  });
  program
    .command('status')
    .description(`show the logs of a running ${environment.name}`)
    .option('--json', 'print what the daemon answers as JSON')
    .action(async (flags: { json?: boolean }) => {
      await status(flags.json === true, program.opts<RunFlags>(), environment);
    });
  program
    .command('config')
    .description('check the configuration, and print it as JSON, with defaults and options applied')
    .action(() =>
      environment.out(`${JSON.stringify(configOf(program.opts<RunFlags>(), environment), null, 2)}\n`),
    );
  addCompletion(program, environment.out);
  program
    .command('man')
    .description('print the manual page (man -l -)')
    .action(() => environment.out(manPage(program, MANUAL)));
  quietly(program, environment);
  try {
    await program.parseAsync(args, { from: 'user' });
    return exitCode;
  } catch (error) {
    // Commander has already printed its own errors, and help and version end so too.
    if (error instanceof CommanderError) return error.exitCode === 0 ? ExitCode.OK : ExitCode.USAGE;
    environment.error(`${environment.name}: ${errorText(error)}\n`);
    return exitCodeOf(error);
  }
}

function commandLine({ name, description, version }: CommandEnvironment): Command {
  return new Command(name)
    .description(`${description}. Stays in the foreground.`)
    .version(version)
    .option(
      '--config <file>',
      `TOML configuration file (default: ${CONFIG_DIR}/${name}.toml, where it is); options here win over it`,
    )
    .option('--runtime-dir <directory>', 'state that a restarted daemon finds again (default: /run/dmlog)')
    .option('--control-socket <path>', `control socket (default: ${name}.sock in the runtime directory)`)
    .addOption(new Option('--log-level <level>', 'lines to write to standard error').choices([...LOG_LEVELS]))
    .option('--http <address>', 'serve a status page and metrics at 127.0.0.1:<port> or on a unix socket')
    .option(
      '--poll-microseconds <n>',
      'poll this long for the next request, and for the delivery of an own cluster message, before sleeping; 0 is off',
      wholeNumber,
    )
    .addOption(new Option('--transport <name>', 'how to talk to the kernel').choices([...TRANSPORT_CHOICES]))
    .option('--lazy-clear-ms <n>', 'keep cleared regions dirty so long; 0 is off', wholeNumber)
    .option(
      '--mark-ahead-bytes <n>',
      'mark so much of a mirror ahead of sequential writes; 0 is off',
      wholeNumber,
    )
    .addOption(
      new Option(
        '--dead-legs <what>',
        'of a mirror whose leg dies; leave: go on without it (the default); hold: let writes wait for a person',
      ).choices([...DEAD_LEGS_CHOICES]),
    )
    .option('--unsafe-accept-user-requests', 'serve requests of any local process: tests only')
    .allowExcessArguments(false)
    .addHelpText(
      'after',
      `\nExit codes:\n${EXIT_CODE_TEXTS.map(([code, text]) => `  ${code.padEnd(6)} ${text}`).join('\n')}`,
    );
}

/** Errors are thrown and printed through the environment, by subcommands too. */
function quietly(program: Command, environment: CommandEnvironment): void {
  for (const command of [program, ...program.commands]) {
    command.exitOverride().configureOutput({ writeOut: environment.out, writeErr: environment.error });
  }
}

function wholeNumber(text: string): number {
  if (/^[0-9]{1,15}$/.test(text)) return Number(text);
  throw new InvalidArgumentError('It must be a whole number.');
}

function configOf(flags: RunFlags, { name, configDirectory }: CommandEnvironment): DaemonConfig {
  const { config: file, ...rest } = flags;
  return loadConfig({
    program: name,
    flags: rest,
    ...(file === undefined ? {} : { file }),
    ...(configDirectory === undefined ? {} : { directory: configDirectory }),
  });
}

async function run(flags: RunFlags, environment: CommandEnvironment): Promise<number> {
  const config = configOf(flags, environment);
  const flusherProblem = environment.prepare?.() ?? null;
  if (environment.prepare !== undefined) nameProcess(environment.name);
  const logging = createLogger({
    name: environment.name,
    level: config.logLevel,
    isForPeople: environment.isErrorTerminal === true,
  });
  const exitCode = await runDaemon({
    config,
    ...(environment.prepare === undefined
      ? {}
      : { onServing: () => hardenForIoPath(logging.logger, flusherProblem) }),
    logger: logging.logger,
    serve: environment.serve,
    ...(environment.prepare === undefined ? {} : { bugs: process }),
    endNow: (code) => {
      // The last line names the logs that wait, which is worth a short delay.
      void logging.close(LAST_LINE_MS).then(() => endProcess(code, 0));
    },
  });
  await logging.close(LOG_CLOSE_MS);
  return exitCode;
}

/**
 * Sets the name that ps and `otherDaemonOf` see. process.title would overwrite argv[0], which makes a
 * shutdown spare the process.
 */
function nameProcess(name: string): void {
  try {
    writeFileSync('/proc/self/comm', name);
  } catch {
    // The process keeps the name node.
  }
}

async function status(json: boolean, flags: RunFlags, environment: CommandEnvironment): Promise<void> {
  const { controlSocket } = configOf(flags, environment);
  const answer = await controlRequest(controlSocket, 'status');
  const parsed = DaemonStatus.safeParse(answer);
  if (!parsed.success) {
    const what = parsed.error.issues[0];
    const message = `the daemon at ${controlSocket} answers with a status this version does not know (${what?.path.join('.')}: ${what?.message})`;
    throw new ControlError('ERR_CONTROL_PROTOCOL', `${message}; use the ${environment.name} of its version`);
  }
  if (json) environment.out(`${JSON.stringify(answer, null, 2)}\n`);
  else environment.out(formatStatus(environment.name, parsed.data, environment.display));
}
