import { dmsetup, openTableLock, reason, standardDisplay, whyNotLeg, writeAll } from '@dmlog/daemon';
import { type Command, CommanderError } from 'commander';
import { THIS_HOST } from './boot/host.js';
import { unitProperties } from './commands/doctor-unit.js';
import { detachedReader } from './detached-reader.js';
import { deviceBytes, type Environment } from './environment.js';
import { CommandFailure, ExitCode, exitCodeFor } from './exit-codes.js';
import { openDevice } from './image-source.js';
import { sampleLegs } from './leg-samples.js';
import { isLogServed } from './log-group.js';
import { commandLine } from './program.js';
import { processTerminal } from './terminal.js';
import { lookAtDevice } from './typed-device.js';

/** Runs the command line `args` (without node and script) and resolves with the exit code. Never rejects. */
export async function dmlogctl(args: readonly string[], environment: Environment): Promise<number> {
  let exitCode: number = ExitCode.OK;
  try {
    const program = commandLine(environment, (code) => {
      exitCode = code;
    });
    quietly(program, environment);
    refuseUnknownCommand(program, args);
    await program.parseAsync(args, { from: 'user' });
    return exitCode;
  } catch (error) {
    // Commander has already printed its own errors, and help and version end so too.
    if (error instanceof CommanderError) return error.exitCode === 0 ? ExitCode.OK : ExitCode.USAGE;
    environment.error(`dmlogctl: ${reason(error)}\n`);
    return exitCodeFor(error);
  }
}

/** What is no command would be taken for an argument of the default one, and refused as such. */
function refuseUnknownCommand(program: Command, args: readonly string[]): void {
  const word = program.parseOptions([...args]).operands[0];
  if (word === undefined || word === 'help' || program.commands.some((command) => command.name() === word))
    return;
  throw new CommandFailure(
    ExitCode.USAGE,
    `there is no command ${JSON.stringify(word)}: see dmlogctl --help`,
  );
}

function quietly(command: Command, environment: Environment): void {
  command.exitOverride().configureOutput({ writeOut: environment.out, writeErr: environment.error });
  for (const child of command.commands) quietly(child, environment);
}

/** This machine. */
export function systemEnvironment(signal: AbortSignal): Environment {
  return {
    out: (text) => writeAll(1, text),
    error: (text) => writeAll(2, text),
    dmsetup,
    tableLock: openTableLock(),
    deviceBytes,
    lookAtDevice,
    sampleLegs,
    whyNotLeg,
    isLogServed,
    openLogDevice: openDevice,
    detachedReader,
    unitProperties,
    host: THIS_HOST,
    procRoot: '/proc',
    sysfsRoot: '/sys',
    signal,
    terminal: processTerminal(),
    display: standardDisplay(),
  };
}
