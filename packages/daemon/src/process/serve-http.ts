import type { Logger } from '../base/logging.js';
import { parseHttpAddress } from '../config/http-address.js';
import { HttpServer } from '../http/server.js';
import type { RunningDaemon } from '../upgrade/running-daemon.js';

/**
 * Serves the status page and `metrics` (Prometheus text) at `address`, if there is one. Returns a function
 * that stops the server. Never rejects, because mirrors matter more than the page: a failure to listen is
 * logged and retried.
 */
export async function serveHttp(
  daemon: RunningDaemon,
  metrics: () => Promise<string>,
  address: string | undefined,
  logger: Logger,
): Promise<() => Promise<void>> {
  const parsed = address === undefined ? null : parseHttpAddress(address);
  if (parsed === null) return async () => {};
  const { operable = null } = daemon;
  const server = new HttpServer({
    address: parsed,
    status: () => daemon.status(),
    metrics,
    operable,
    logger,
  });
  await server.open();
  return () => server.close();
}
