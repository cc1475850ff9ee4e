import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sleep } from '@dmlog/base';
import { createLogger, loadConfig, startDaemon } from '@dmlog/daemon';
import {
  ControlServer,
  type DaemonAdmin,
  daemonMetrics,
  HttpServer,
  operatorMethods,
  parseHttpAddress,
} from '@dmlog/daemon/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { ModelledMachine } from './modelled-machine.js';

export const STEP_MS = 100;
/** In steps. Each round one disk fails for a while. */
const ROUND = { steps: 600, fails: 50, returns: 200 };
/** Each fails once: the daemon would stop taking back a disk that fails again and again. */
const FAILING = ['sdb', 'sda', 'sde', 'sdc', 'sdd'];
const HOME_REGIONS = 16_384;
const MAIL_REGIONS = 8192;
/** This many files grow at a time, each in its own part of the mirror. */
const FILES = 7;

/** The mirror that loses a leg first, by its place among the sorted names. */
export const FIRST_TO_FAIL = 1;

/**
 * Makes the mirrors, and returns what performs the next step: programs write, and disks fail and return. The
 * daemon decides all the rest.
 */
export async function beginScenario(machine: ModelledMachine): Promise<() => Promise<void>> {
  const home = await machine.create('home', ['sda', 'sdb'], HOME_REGIONS, 'empty');
  const mail = await machine.create('mail', ['sdc', 'sdd', 'sde'], MAIL_REGIONS, 'unequal');
  const backup = await machine.create('backup', ['sdf', 'sdg'], 65_536, 'unequal');
  let step = 0;
  return async () => {
    step++;
    const failing = FAILING[Math.floor(step / ROUND.steps)];
    const isFailing = step % ROUND.steps >= ROUND.fails && step % ROUND.steps < ROUND.returns;
    for (const disk of machine.disks) disk.works = !(isFailing && disk.name === failing);
    const ends = Array.from(
      { length: FILES },
      (_, file) => (700 + 2213 * file + 37 * file ** 2 + step) % HOME_REGIONS,
    );
    await Promise.all([home.work(ends), mail.work([(step * 2477) % MAIL_REGIONS]), backup.work([])]);
  };
}

/** Slow enough to watch. */
const RESYNC_BYTES_PER_SECOND = 64 * 2 ** 20;

/** A daemon of its own for the demo: singled's code, with a modelled kernel and disks. */
export interface DemoDaemon {
  readonly runtimeDir: string;
  /** Where the page is; null where it cannot be served. */
  readonly page: string | null;
  /** Of the modelled kernel. */
  readonly dmsetup: Dmsetup;
  close(): Promise<void>;
}

/** @param begin makes the mirrors, and returns the step that is repeated. */
export async function startDemo(
  http: string,
  machine = new ModelledMachine(),
  begin = beginScenario,
): Promise<DemoDaemon> {
  const runtimeDir = mkdtempSync(join(tmpdir(), 'dmlog-demo-'));
  const { logger, close } = createLogger({ name: 'singled', level: 'silent' });
  const config = {
    ...loadConfig({ flags: { runtimeDir, http, logLevel: 'silent' } }),
    stateDir: join(runtimeDir, 'legs'),
    resyncRateMax: RESYNC_BYTES_PER_SECOND,
  };
  const daemon = await startDaemon(config, logger, machine.parts);
  const step = await begin(machine);
  const status = () => daemon.status();
  const operable = daemon.operable as DaemonAdmin;
  const control = new ControlServer({
    path: config.controlSocket,
    logger,
    methods: { status, ...operatorMethods(operable, status) },
  });
  await control.listen();
  const metrics = daemonMetrics(status, operable);
  const address = parseHttpAddress(http);
  const page =
    address === null
      ? null
      : new HttpServer({
          address,
          host: 'dmlog demo',
          status,
          metrics: () => metrics.text(),
          operable,
          logger,
        });
  const isServed = (await page?.open()) === true;
  const stop = new AbortController();
  const running = repeat(step, stop.signal);
  return {
    runtimeDir,
    dmsetup: machine.dmsetup,
    page: isServed ? `http://127.0.0.1:${page?.port}/` : null,
    close: async () => {
      stop.abort();
      await running;
      await page?.close();
      await control.close();
      await daemon.stop('the demo ends');
      await close(1000);
      rmSync(runtimeDir, { recursive: true, force: true });
    },
  };
}

async function repeat(step: () => Promise<void>, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    await step();
    await sleep(STEP_MS, { signal });
  }
}
