import { errorText, POLL_MS, sleep } from '@dmlog/base';
import type { Connection, LogStatus } from '@dmlog/control';
import { missingCopiesOf, missingOf } from '@dmlog/control/internal';
import { type FlapState, legFailed, legSeen, NO_FLAPS } from '@dmlog/legs';
import { findDeclared, liveDeclaration } from '../checks/declared-legs.js';
import { ExitCode } from '../common/failure.js';
import { declaredNames, MIRRORS_DIRECTORY, readDeclaration } from '../declarations/files.js';
import type { Declaration } from '../declarations/schema.js';
import { logsOf, SPARE_AFTER_SECONDS_DEFAULT } from '../declarations/schema.js';
import { probeDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { changeLegs, type LegChange } from './change-legs.js';
import { adjustLogs, changeLog } from './change-logs.js';

/**
 * `monitor`: gives spares to declared mirrors, and gives them their log devices back. It is a process of its
 * own because it reads unknown disks and writes to /etc. No write to a mirror waits for it.
 */
export async function monitor(
  { once }: { readonly once?: boolean },
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  const watcher = new Monitor(connect, environment);
  if (once === true) return (await watcher.poll()) ? ExitCode.OK : ExitCode.NOT_DONE;
  while (!environment.signal.aborted) {
    await watcher.poll();
    await sleep(POLL_MS.idle, { signal: environment.signal });
  }
  return ExitCode.OK;
}

class Monitor {
  readonly #connect: () => Connection;
  readonly #environment: MirrorEnvironment;
  /** Of the log devices, by mirror. */
  readonly #flaps = new Map<string, FlapState>();
  /** Mirrors whose declaration was compared with their table. */
  readonly #compared = new Set<string>();
  #problems = new Set<string>();

  constructor(connect: () => Connection, environment: MirrorEnvironment) {
    this.#connect = connect;
    this.#environment = environment;
  }

  /** Does what is due. False if something failed. A problem that lasts is printed once. */
  async poll(): Promise<boolean> {
    const reported = this.#problems;
    this.#problems = new Set();
    await this.#attempt('the mirrors cannot be checked', async () => {
      const directory = this.#environment.mirrorsDirectory ?? MIRRORS_DIRECTORY;
      const { logs } = (await this.#connect().status()).status;
      for (const name of await declaredNames(directory)) {
        const log = logs.find(({ dmName, state }) => dmName === name && state === 'live');
        // In a cluster one node acts for all.
        if (log === undefined || log.cluster?.writer !== log.cluster?.nodeId) continue;
        await this.#attempt(name, async () => this.#checkMirror(await readDeclaration(directory, name), log));
      }
    });
    for (const problem of this.#problems)
      if (!reported.has(problem)) this.#environment.error(`dmlogctl: ${problem}\n`);
    return this.#problems.size === 0;
  }

  async #checkMirror(declaration: Declaration, log: LogStatus): Promise<void> {
    const { name, spares = [], spareAfterSeconds = SPARE_AFTER_SECONDS_DEFAULT } = declaration;
    // The log comes first: a copy goes on after a power cut only with a log device.
    if (log.failedLog !== undefined && log.logDevice === null) await this.#findLog(declaration);
    const isOld = (since: string | null): boolean =>
      Date.now() - Date.parse(since ?? '') >= spareAfterSeconds * 1000;
    if (missingCopiesOf(log).some(({ since }) => isOld(since))) await this.#takeSpareLog(declaration);
    // After all its log devices have failed, a mirror first gets one back.
    if (log.logDevice !== null && log.logCopies === undefined && log.cluster === undefined)
      await this.#attempt(`${name} cannot have a second copy of its log`, async () => {
        for (const text of await adjustLogs(declaration, {}, this.#connect, this.#environment))
          this.#environment.out(`${name}: ${text}\n`);
      });
    const due = missingOf(log).find(({ staleSince }) => isOld(staleSince));
    if (declaration.labelled === true) {
      if (due?.identity != null) await this.#replaceMissing(declaration, due.identity, log);
      return;
    }
    const isDue = due !== undefined;
    if (spares.length === 0 || (!isDue && this.#compared.has(name))) return;
    await this.#takeSpare(declaration, isDue, log);
    this.#compared.add(name);
  }

  async #findLog(declaration: Declaration): Promise<void> {
    const { name } = declaration;
    const declared = await Promise.all(logsOf(declaration).map((path) => this.#probe(path)));
    const own = declared.find((device) => typeof device?.content === 'object') ?? null;
    const before = this.#flaps.get(name) ?? legFailed(NO_FLAPS, performance.now());
    const { next, verdict } = legSeen(before, own !== null, performance.now());
    const isBack = own !== null && verdict === 'take' && (await this.#giveLog(name, own.path));
    // If the mirror is found without its log device again, that device has failed once more.
    this.#flaps.set(name, isBack ? legFailed(next, performance.now()) : next);
    if (!isBack && (await this.#takeSpareLog(declaration))) this.#flaps.delete(name);
  }

  async #takeSpareLog({ name, spareLogs = [] }: Declaration): Promise<boolean> {
    for (const spare of spareLogs) if (await this.#giveLog(name, spare)) return true;
    return false;
  }

  #giveLog(name: string, path: string): Promise<boolean> {
    return this.#attempt(`${name} cannot have its log on ${path}`, () =>
      changeLog(name, path, {}, this.#connect, this.#environment),
    );
  }

  /** Also completes a change of legs that a power cut has interrupted before it was declared. */
  async #takeSpare(declaration: Declaration, isDue: boolean, log: LogStatus): Promise<void> {
    const { name, legs, spares = [] } = declaration;
    const live = (await liveDeclaration(name, this.#environment)).legs;
    const found = await findDeclared(declaration, this.#environment);
    const numbers = await Promise.all(spares.map(async (path) => (await this.#probe(path))?.number));
    for (const [i, old] of legs.entries()) {
      const number = found.legs[i]?.number ?? '';
      const taken = number === found.named[i]?.number ? undefined : spares[numbers.indexOf(number)];
      if (taken !== undefined && live.includes(number))
        return void (await this.#change(name, { old, new: taken }));
    }
    const old = legs.find((_, i) => !live.includes(found.legs[i]?.number ?? ''));
    if (isDue && old !== undefined) await this.#replaceMissing(declaration, old, log);
  }

  /** A new leg makes a local mirror forget all its missing ones, so each of them gets a spare now. */
  async #replaceMissing({ name, spares = [] }: Declaration, old: string, log: LogStatus): Promise<void> {
    const wanted = log.cluster === undefined ? missingOf(log).length : 1;
    let taken = 0;
    for (const spare of spares)
      if (taken < wanted && (await this.#change(name, taken === 0 ? { old, new: spare } : { new: spare })))
        taken++;
  }

  #change(name: string, change: LegChange): Promise<boolean> {
    return this.#attempt(`${name} cannot take the spare ${change.new}`, () =>
      changeLegs(name, change, { wait: false, timeout: 0 }, this.#connect, this.#environment),
    );
  }

  #probe(path: string) {
    return probeDevice(path, this.#environment).catch(() => null);
  }

  async #attempt(what: string, act: () => Promise<unknown>): Promise<boolean> {
    try {
      await act();
      return true;
    } catch (error) {
      this.#problems.add(`${what}: ${errorText(error)}`);
      return false;
    }
  }
}
