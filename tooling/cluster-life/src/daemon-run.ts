import type { ChildProcess } from 'node:child_process';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { controlRequest, type DaemonStatus } from '@dmlog/control';
import { type LabNode, waitUntil } from '@dmlog/corosync-lab';

const WAIT_MS_MAX = 60_000;

const require = createRequire(import.meta.url);
const programOf = (name: string) =>
  join(dirname(require.resolve(`@dmlog/${name}/package.json`)), 'dist/cli.cjs');

type Line = Readonly<Record<string, unknown>>;

/** One run of a built daemon in a node of the cluster, with what it says. */
export class Run {
  readonly child: ChildProcess;
  readonly socket: string;
  readonly ended: Promise<number | string>;
  #text = '';

  constructor(node: LabNode, runtime: string, program: string, environment: NodeJS.ProcessEnv = {}) {
    this.socket = join(runtime, 'control.sock');
    const args = [
      programOf(program),
      '--unsafe-accept-user-requests',
      '--runtime-dir',
      runtime,
      '--control-socket',
      this.socket,
    ];
    const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`);
    this.child = node.spawn('env', [...variables, process.execPath, ...args], {
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    this.child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.#text += text;
    });
    this.ended = new Promise((resolve) => {
      this.child.once('close', (code, signal) => resolve(code ?? signal ?? ''));
    });
  }

  get lines(): Line[] {
    return this.#text.split('\n').flatMap((line) => (line.startsWith('{') ? [JSON.parse(line) as Line] : []));
  }

  said(what: RegExp): Line | undefined {
    return this.lines.find(({ msg }) => what.test(String(msg)));
  }

  async until(what: RegExp): Promise<Line> {
    await waitUntil(
      `the daemon says ${what}`,
      () => this.said(what) !== undefined,
      WAIT_MS_MAX,
      () => this.#text,
    );
    return this.said(what) as Line;
  }

  /** Ends it and returns how it ended and what it said last. */
  async end(signal: NodeJS.Signals): Promise<{ status: number | string; last: Line | undefined }> {
    const status = this.status();
    process.kill((await status).pid, signal);
    return { status: await this.ended, last: this.lines.at(-1) };
  }

  status(): Promise<DaemonStatus> {
    return controlRequest(this.socket, 'status') as Promise<DaemonStatus>;
  }
}
