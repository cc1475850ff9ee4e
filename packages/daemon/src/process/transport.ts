import {
  batchTransport,
  openTransport,
  type Transport,
  type TransportFault,
  type TransportOptions,
} from '@dmlog/connector';
import { hasSingleThreadedGc, scarceBelowKib, scarcityProblem } from '../base/io-path.js';
import type { Logger } from '../base/logging.js';
import type { DaemonConfig } from '../config/schema.js';
import type { ServeStart } from '../upgrade/running-daemon.js';

export interface RequestTransportInit {
  readonly config: DaemonConfig;
  readonly start: Pick<ServeStart, 'descriptor' | 'onUnusable'>;
  readonly logger: Logger;
  /** Default: the transport that the configuration names. */
  readonly open?: (options: TransportOptions) => Transport;
  /** The socket can be used no more. */
  readonly onDead: () => void;
}

/** Opens the socket on which the kernel asks, or goes on with the one that an earlier daemon left. */
export function openRequestTransport(init: RequestTransportInit): Transport {
  const { config, logger, onDead } = init;
  const { pollMicroseconds, receiveBufferBytes, unsafeAcceptUserRequests } = config;
  const { descriptor, onUnusable } = init.start;
  const options: TransportOptions = {
    ...(descriptor === null ? {} : { descriptor }),
    receiveBufferBytes,
    acceptUserRequests: unsafeAcceptUserRequests,
    ...(pollMicroseconds === undefined ? {} : { pollMicroseconds }),
    onFault: (fault) => {
      logFault(fault, logger);
      if (fault.kind === 'socket') onDead();
    },
  };
  if (init.open !== undefined) return guardMemory(init.open(options), logger);
  return guardMemory(openOrReplace(config, logger, options, onUnusable), logger);
}

/** With `onUnusable`, an inherited socket that does not work is replaced by a new one. */
function openOrReplace(
  config: DaemonConfig,
  logger: Logger,
  options: TransportOptions,
  onUnusable: ServeStart['onUnusable'],
): Transport {
  const { descriptor, ...fresh } = options;
  if (descriptor === undefined || onUnusable === undefined) return openChosen(config, logger, options);
  try {
    return openChosen(config, logger, options);
  } catch (error) {
    onUnusable(error);
    return openChosen(config, logger, fresh);
  }
}

function openChosen(config: DaemonConfig, logger: Logger, options: TransportOptions): Transport {
  if (config.transport === 'batch') return batchTransport(options);
  return openTransport({
    ...options,
    prefer: config.transport === 'netlink' ? 'netlink' : 'batch',
    onFallback: (reason) => {
      logger.warn({ err: reason }, 'the fast transport cannot be used: serving through the netlink package');
    },
  });
}

/**
 * Keeps the transport serving when memory runs out. That needs the re-execution of `becomeIoFlusher`, which a
 * start from a shell skips.
 */
function guardMemory(transport: Transport, logger: Logger): Transport {
  if (!hasSingleThreadedGc()) return transport;
  const problem = scarcityProblem(transport.guardMemory?.(scarceBelowKib()) ?? 0);
  if (problem !== null) {
    logger.warn(
      { problem },
      'under memory pressure this daemon may wait for a disk that waits for it: it cannot have real-time priority then. Run it by its unit, or give it CAP_SYS_NICE',
    );
  }
  return transport;
}

function logFault({ kind, error }: TransportFault, logger: Logger): void {
  if (kind === 'socket') {
    logger.fatal(
      { err: error },
      'the netlink socket is dead: writes to all mirrors wait until a daemon answers again',
    );
  } else if (kind === 'overrun') {
    logger.error(
      { err: error },
      'requests were lost: each stalls its mirror for 2 s; raise receiveBufferBytes',
    );
  } else if (kind === 'unguarded') {
    logger.warn(
      { err: error },
      'an overflow of the receive buffer may end this daemon: raise receiveBufferBytes',
    );
  } else {
    logger.error({ err: error, kind }, 'a request was left unanswered: the kernel repeats it after 15 s');
  }
}
