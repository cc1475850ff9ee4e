import { existsSync } from 'node:fs';
import { parseToml, readTextFile, retryOn, systemCode } from '@dmlog/base';
import * as z from 'zod';
import type { LogEvent } from '../events/event-watch.js';
import { DaemonStatus } from '../status/schema.js';
import { controlRequest, controlStream } from './client.js';
import { ControlError } from './protocol.js';

/** Where the daemon listens, as `--runtime-dir` and `--control-socket` do. */
export interface ConnectionFlags {
  readonly runtimeDir?: string;
  readonly controlSocket?: string;
}

/** The daemons, of which one at most runs on a host. */
const PROGRAMS = ['singled', 'clusterd'] as const;

/**
 * The control socket that the daemon's configuration file names. Errors in the file are left for the daemon
 * to report.
 */
function configuredSocket(program: string, directory: string): string {
  const { runtimeDir = RUNTIME_DIR, controlSocket } = pathsIn(`${directory}/${program}.toml`);
  return controlSocket ?? socketIn(runtimeDir, program);
}

const ConfiguredPaths = z.object({ runtimeDir: z.string().optional(), controlSocket: z.string().optional() });

function pathsIn(file: string): z.infer<typeof ConfiguredPaths> {
  try {
    return ConfiguredPaths.parse(parseToml(readTextFile(file, { kind: 'a configuration file' })));
  } catch {
    return {};
  }
}

/** Where a daemon listens unless its configuration names a socket. */
export const socketIn = (runtimeDir: string, program: string): string =>
  `${runtimeDir.replace(/\/+$/, '')}/${program}.sock`;

/** Asks the daemon of this machine. Without flags it is found as `dmlogctl` finds it. */
export class Connection {
  readonly path: string;
  /** `singled`, `clusterd`, or `daemon` where that is not known. */
  readonly program: string;

  constructor({ runtimeDir, controlSocket }: ConnectionFlags = {}, configDirectory = CONFIG_DIR) {
    const sockets = PROGRAMS.map((program) => ({
      program,
      path:
        runtimeDir === undefined ? configuredSocket(program, configDirectory) : socketIn(runtimeDir, program),
    }));
    const found = sockets.find(({ path }) => existsSync(path));
    this.path = controlSocket ?? (found ?? sockets[0])?.path ?? '';
    // A daemon's socket is named after its program.
    this.program = PROGRAMS.find((program) => this.path.endsWith(`/${program}.sock`)) ?? 'daemon';
  }

  request(method: string, params?: unknown, timeoutMs?: number): Promise<unknown> {
    return controlRequest(this.path, method, params, timeoutMs);
  }

  stream(
    method: string,
    params: unknown,
    listener: { onEvent: (event: unknown) => void; onDropped?: (count: number) => void; signal: AbortSignal },
  ): Promise<void> {
    return controlStream(this.path, method, params, listener);
  }

  /** Calls `onEvent` for each change of a mirror, until `signal` aborts. */
  watch(onEvent: (event: LogEvent) => void, signal: AbortSignal): Promise<void> {
    return this.stream('watch', undefined, { onEvent: (event) => onEvent(event as LogEvent), signal });
  }

  /**
   * The daemon's state files. Empty if no daemon answers: the daemon checks each table against them anyway.
   */
  savedLegs(): Promise<NonNullable<DaemonStatus['legNotes']>> {
    return this.status().then(
      ({ status }) => status.legNotes ?? [],
      () => [],
    );
  }

  async status(): Promise<{ raw: unknown; status: DaemonStatus }> {
    const raw = await this.request('status');
    const parsed = DaemonStatus.safeParse(raw);
    if (parsed.success) return { raw, status: parsed.data };
    const what = parsed.error.issues[0];
    throw new ControlError(
      'ERR_CONTROL_PROTOCOL',
      `the daemon at ${this.path} sent a status that this version does not understand (${what?.path.join('.')}: ${what?.message}); use the dmlogctl of the daemon's version`,
    );
  }

  /** @deprecated Use {@link savedLegs}. */
  legNotes(...args: Parameters<Connection['savedLegs']>): ReturnType<Connection['savedLegs']> {
    return this.savedLegs(...args);
  }
}

const ATTEMPT_MS = 100;

/**
 * Waits a bounded time for a daemon to answer. A starting daemon has no socket yet, and only the socket shows
 * which daemon runs.
 *
 * @throws ControlError of the last attempt, if no daemon answers.
 */
export async function waitForDaemon(
  connect: () => Connection,
  seconds: number,
  signal: AbortSignal,
): Promise<{ readonly connection: Connection; readonly status: DaemonStatus }> {
  const isTransient = (error: unknown): boolean =>
    ['ERR_CONTROL_NOT_RUNNING', 'ERR_CONTROL_TIMEOUT'].includes(systemCode(error));
  const attempt = async () => {
    const connection = connect();
    return { connection, status: (await connection.status()).status };
  };
  return retryOn(isTransient, attempt, seconds * 1000, { pollMs: ATTEMPT_MS, signal });
}

/** The default directory of `singled.toml` and `clusterd.toml`. */
export const CONFIG_DIR = '/etc/dmlog';

export const RUNTIME_DIR = '/run/dmlog';
