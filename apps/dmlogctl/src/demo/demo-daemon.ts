import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sleep } from '@dmlog/base';
import { createLogger, loadConfig, startDaemon } from '@dmlog/daemon';
import {
  ControlServer,
  daemonMetrics,
  HttpServer,
  type Operable,
  operatorMethods,
  parseHttpAddress,
} from '@dmlog/daemon/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { ModelledMachine } from './modelled-machine.js';
import { beginStory, STEP_MS } from './story.js';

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
  begin = beginStory,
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
  const operable = daemon.operable as Operable;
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
  const life = new AbortController();
  const lived = live(step, life.signal);
  return {
    runtimeDir,
    dmsetup: machine.dmsetup,
    page: isServed ? `http://127.0.0.1:${page?.port}/` : null,
    close: async () => {
      life.abort();
      await lived;
      await page?.close();
      await control.close();
      await daemon.stop('the demo ends');
      await close(1000);
      rmSync(runtimeDir, { recursive: true, force: true });
    },
  };
}

async function live(step: () => Promise<void>, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    await step();
    await sleep(STEP_MS, { signal });
  }
}
