import { mkdtempSync, rmSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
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
import { imageBytes } from '@dmlog/log';
import { memoryStore } from './memory-store.js';
import { ModelledKernel, ModelledMirror } from './modelled-kernel.js';

/** A major number that Linux leaves to experiments. */
const LOG_DEVICES_MAJOR = 254;
/** Regions of 512 KiB. */
const REGION_SECTORS = 1024;
const STEP_MS = 100;
/** Steps of a round: a leg of one mirror fails, and works again. */
const ROUND = { steps: 600, legFails: 150, legReturns: 350 };

const plan = (minor: number, name: string, regionCount: number, copies: number, writes: number) => {
  const device = `${LOG_DEVICES_MAJOR}:${minor}`;
  const table = `${regionCount * REGION_SECTORS} disk ${device} ${REGION_SECTORS}`;
  return { name, device, uuid: `demo-${name}`, arguments: table, regionCount, copies, writes };
};
const PLANS = [plan(1, 'home', 2048, 100, 6), plan(2, 'mail', 8192, 12, 3), plan(3, 'backup', 65_536, 40, 0)];
/** The one that loses a leg. */
const UNLUCKY = 0;

/** A daemon of its own for the demo: singled's code, and a modelled kernel instead of this machine's. */
export interface DemoDaemon {
  readonly runtimeDir: string;
  /** Where the page is; null where it cannot be served. */
  readonly page: string | null;
  close(): Promise<void>;
}

export async function startDemo(http: string): Promise<DemoDaemon> {
  const runtimeDir = mkdtempSync(join(tmpdir(), 'dmlog-demo-'));
  const kernel = new ModelledKernel();
  const { logger, close } = createLogger({ name: 'singled', level: 'silent' });
  const config = loadConfig({ flags: { runtimeDir, http, logLevel: 'silent' } });
  const media = new Map(PLANS.map(({ device, regionCount }) => [device, mediaFor(regionCount)]));
  const daemon = await startDaemon(config, logger, {
    openTransport: kernel.openTransport,
    openState: () => null,
    openStore: async (device) => memoryStore(device, media.get(device) ?? mediaFor(1)),
    findName: async (uuid) => PLANS.find((each) => each.uuid === uuid)?.name ?? null,
  });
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
          host: `demo on ${hostname()}`,
          status,
          metrics: () => metrics.text(),
          operable,
          logger,
        });
  const isServed = (await page?.open()) === true;
  const life = new AbortController();
  const lived = live(kernel, life.signal);
  return {
    runtimeDir,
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

const mediaFor = (regionCount: number): Uint8Array => new Uint8Array(imageBytes(regionCount, 4096));

async function live(kernel: ModelledKernel, signal: AbortSignal): Promise<void> {
  const mirrors = PLANS.map((each) => new ModelledMirror(kernel, each));
  for (const mirror of mirrors) await mirror.create();
  const unlucky = mirrors[UNLUCKY] as ModelledMirror;
  for (let step = 1; !signal.aborted; step++) {
    if (step % ROUND.steps === ROUND.legFails) await unlucky.loseLeg();
    if (step % ROUND.steps === ROUND.legReturns) await unlucky.recover();
    for (const mirror of mirrors) await mirror.step();
    await sleep(STEP_MS);
  }
}
