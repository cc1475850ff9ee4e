import { errorText } from '@dmlog/base';
import { standardDisplay } from '@dmlog/control/internal';
import { exitCodeOf, writeAll } from '@dmlog/daemon/internal';
import { CommandFailure, ExitCode } from '@dmlog/mirrors';
import { exitCodeFor, thisMachine } from '@dmlog/mirrors/internal';
import { type Command, CommanderError } from 'commander';
import { unitProperties } from './doctor/unit.js';
import { commandLine } from './program.js';
import type { Environment } from './shell/environment.js';
import { processTerminal } from './shell/terminal.js';

/** Runs the command line `args` (without node and script) and resolves with the exit code. Never rejects. */
export async function dmlogctl(args: readonly string[], environment: Environment): Promise<number> {
  let exitCode: number = ExitCode.OK;
  try {
    const program = commandLine(environment, (code) => {
      exitCode = code;
    });
    redirectOutput(program, environment);
    refuseUnknownCommand(program, args);
    await program.parseAsync(args, { from: 'user' });
    return exitCode;
  } catch (error) {
    // Commander has already printed its own errors, and help and version end so too.
    if (error instanceof CommanderError) return error.exitCode === 0 ? ExitCode.OK : ExitCode.USAGE;
    environment.error(`dmlogctl: ${errorText(error)}\n`);
    const own = exitCodeFor(error);
    // `demo` and `replay` run a daemon, and fail as it does.
    return own === ExitCode.INTERNAL ? exitCodeOf(error) : own;
  }
}

/**
 * Commander would take an unknown command for an argument of the default command, with a misleading error.
 */
function refuseUnknownCommand(program: Command, args: readonly string[]): void {
  const argument = program.parseOptions([...args]).operands[0];
  if (
    argument === undefined ||
    argument === 'help' ||
    program.commands.some((command) => command.name() === argument)
  )
    return;
  throw new CommandFailure(
    ExitCode.USAGE,
    `there is no command ${JSON.stringify(argument)}: see dmlogctl --help`,
  );
}

function redirectOutput(command: Command, environment: Environment): void {
  command.exitOverride().configureOutput({ writeOut: environment.out, writeErr: environment.error });
  for (const child of command.commands) redirectOutput(child, environment);
}

/** This machine, with the process's output and terminal. */
export function systemEnvironment(signal: AbortSignal): Environment {
  return {
    ...thisMachine(signal),
    out: (text) => writeAll(1, text),
    error: (text) => writeAll(2, text),
    unitProperties,
    procRoot: '/proc',
    terminal: processTerminal(),
    display: standardDisplay(),
  };
}
