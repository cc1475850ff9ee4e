import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { DaemonStatus } from '@dmlog/control';
import { type Logger, type LogTypes, loadConfig, type RunningDaemon, startDaemon } from '@dmlog/daemon';
import { pino } from 'pino';
import { type KernelLog, ModelledKernel, RequestError } from './modelled-kernel.js';

/** The options of `TestDaemon.start`. */
export interface TestDaemonOptions {
  /** Your types by name, or a function that makes them with the daemon's logger. It is called at each start. */
  readonly logTypes?: LogTypes | ((logger: Logger) => LogTypes);
}

/** A whole daemon in this process, with a modelled kernel. It needs no rights, and touches no device. */
export class TestDaemon {
  readonly kernel = new ModelledKernel();
  /** What the daemon has logged since the first start. `msg` is the sentence. */
  readonly lines: Record<string, unknown>[] = [];
  readonly #options: TestDaemonOptions;
  #runtimeDir = newRuntimeDir();
  #daemon: RunningDaemon | null = null;
  #mirrors = 0;

  private constructor(options: TestDaemonOptions) {
    this.#options = options;
  }

  /** Call {@link TestDaemon.stop} when the test ends. */
  static async start(options: TestDaemonOptions = {}): Promise<TestDaemon> {
    const daemon = new TestDaemon(options);
    await daemon.#start();
    return daemon;
  }

  /**
   * Loads and resumes a mirror, as `dmsetup create` does.
   *
   * @param text the mirror's length in sectors, the log type and its arguments: `16384 core 1024 nosync`.
   * @throws RequestError with the daemon's reason, if it refuses the log.
   */
  async createMirror(text: string): Promise<KernelLog> {
    const uuid = `mirror-${++this.#mirrors}`;
    const log = await this.kernel.load(uuid, text).catch((cause: RequestError) => {
      const refusal = this.status().refusals?.find((each) => each.uuid === uuid);
      if (refusal === undefined) throw cause;
      throw new RequestError(`the daemon refused "${text}": ${refusal.message}`, cause.errno, { cause });
    });
    await log.resume();
    return log;
  }

  /** What `dmlogctl status --json` would get. */
  status(): DaemonStatus {
    if (this.#daemon === null) throw new Error('the daemon is stopped');
    return this.#daemon.status();
  }

  /**
   * Stops the daemon and starts another, while the kernel keeps its mirrors. The new daemon makes new logs, and
   * restores them from the runtime state. With `loseState` that state is gone, and the kernel reconnects.
   */
  async restart({ loseState = false }: { readonly loseState?: boolean } = {}): Promise<void> {
    if (loseState) {
      await this.stop();
      this.#runtimeDir = newRuntimeDir();
    } else await this.#stop();
    await this.#start();
  }

  /** Stops the daemon and removes its files. Safe to call twice. */
  async stop(): Promise<void> {
    await this.#stop();
    rmSync(this.#runtimeDir, { recursive: true, force: true });
  }

  async #start(): Promise<void> {
    const logger = pino(
      { formatters: { level: (level) => ({ level }) } },
      { write: (line: string) => void this.lines.push(JSON.parse(line)) },
    );
    // With that flag the daemon runs no dmsetup and watches no devices. Only the model can reach its transport.
    const config = loadConfig({ flags: { runtimeDir: this.#runtimeDir, unsafeAcceptUserRequests: true } });
    const { logTypes = new Map() } = this.#options;
    try {
      this.#daemon = await startDaemon(config, logger, {
        logTypes: typeof logTypes === 'function' ? logTypes(logger) : logTypes,
        openTransport: this.kernel.openTransport,
        findName: async () => null,
      });
    } catch (error) {
      await this.stop();
      throw error;
    }
  }

  async #stop(): Promise<void> {
    const daemon = this.#daemon;
    this.#daemon = null;
    await daemon?.stop('the test stops it');
  }
}

const newRuntimeDir = (): string => mkdtempSync(join(tmpdir(), 'dmlog-test-'));
