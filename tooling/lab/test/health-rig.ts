import { expect } from 'vitest';
import type { GuestProcess } from '../src/guest-process.js';
import { DMLOGCTL, type Rig, SLOW } from './legs-rig.js';

/** Where the daemon is to serve its metrics. */
export const HTTP_SOCKET = '/run/dmlog/http.sock';
/** A command that prints the daemon's answer. */
export const httpGet = (path: string): string =>
  `node -e 'require("http").get({ socketPath: "${HTTP_SOCKET}", path: "${path}" }, (r) => r.pipe(process.stdout))'`;

/** Looks at one machine in all the ways that an operator has. */
export class Observer {
  readonly #rig: Rig;
  readonly #watch: GuestProcess;
  /** So much of the watch's output was awaited already. */
  #read = 0;

  private constructor(rig: Rig, watch: GuestProcess) {
    this.#rig = rig;
    this.#watch = watch;
  }

  static async start(rig: Rig): Promise<Observer> {
    // The machine runs no udev, but sees the host's programs. Doctor would ask for the rules that hide legs.
    await rig.machine.run('rm -f /usr/bin/udevadm /usr/sbin/udevadm /bin/udevadm /sbin/udevadm');
    return new Observer(rig, await rig.machine.start(`${DMLOGCTL} watch`));
  }

  /** Waits for an event whose message matches, among those after the last call. */
  async hears(event: string, message: RegExp): Promise<void> {
    const pattern = new RegExp(`"event":"${event}".*${message.source}`);
    await expect.poll(() => this.#watch.output().slice(this.#read), SLOW).toMatch(pattern);
    this.#read = this.#watch.output().length;
  }

  /** Doctor's exit code, and the codes of its problems: `1 leg-gone`. */
  async doctor(): Promise<string> {
    const { code, stdout } = await this.#rig.ctl('doctor --json', false);
    const { findings } = JSON.parse(stdout) as { findings: { level: string; code?: string; what: string }[] };
    const problems = findings.filter(({ level }) => level === 'problem');
    return [code, ...problems.map((problem) => problem.code ?? problem.what)].join(' ');
  }

  becomesWell(): Promise<void> {
    return expect.poll(() => this.doctor(), SLOW).toBe('0');
  }

  /** Checks that doctor, status and the metrics all tell of a problem. */
  async sees(code: string, status: RegExp, metric: RegExp): Promise<void> {
    expect(await this.doctor()).toBe(`1 ${code}`);
    expect((await this.#rig.ctl('status --no-rate')).stdout).toMatch(status);
    expect((await this.#rig.machine.run(httpGet('/metrics'))).stdout).toMatch(metric);
  }
}
