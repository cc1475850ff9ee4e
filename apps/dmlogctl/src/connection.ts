import { existsSync } from 'node:fs';
import {
  CONFIG_DIR,
  ControlError,
  controlRequest,
  controlStream,
  DaemonStatus,
  loadConfig,
} from '@dmlog/daemon';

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
  try {
    return loadConfig({ program, directory }).controlSocket;
  } catch {
    return loadConfig({ program }).controlSocket;
  }
}

/** The daemon that is asked. */
export class Connection {
  readonly path: string;
  /** `singled`, `clusterd`, or `daemon` where that is not known. */
  readonly program: string;

  constructor({ runtimeDir, controlSocket }: ConnectionFlags, configDirectory = CONFIG_DIR) {
    const sockets = PROGRAMS.map((program) => ({
      program,
      path:
        runtimeDir === undefined
          ? configuredSocket(program, configDirectory)
          : `${runtimeDir.replace(/\/+$/, '')}/${program}.sock`,
    }));
    const found = sockets.find(({ path }) => existsSync(path));
    this.path = controlSocket ?? (found ?? sockets[0])?.path ?? '';
    // The socket bears its name.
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

  /** Empty if no daemon answers. The daemon checks each table against its notes anyway. */
  legNotes(): Promise<NonNullable<DaemonStatus['legNotes']>> {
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
      `the daemon at ${this.path} answers with a status this version does not know (${what?.path.join('.')}: ${what?.message}); use the dmlogctl of its version`,
    );
  }
}

const ATTEMPT_MS = 100;

/**
 * Waits a bounded time for a daemon to answer. A starting daemon has no socket yet, and only the socket shows
 * which daemon runs.
 *
 * @throws ControlError of the last attempt, if no daemon answers.
 */
export async function answering(
  connect: () => Connection,
  seconds: number,
  signal: AbortSignal,
): Promise<Connection> {
  const until = performance.now() + seconds * 1000;
  for (;;) {
    const connection = connect();
    try {
      await connection.status();
      return connection;
    } catch (error) {
      const { code } = error as { code?: unknown };
      const mayCome = code === 'ERR_CONTROL_NOT_RUNNING' || code === 'ERR_CONTROL_TIMEOUT';
      if (!mayCome || signal.aborted || performance.now() >= until) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, ATTEMPT_MS));
  }
}
