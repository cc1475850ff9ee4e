import { fork, spawnSync } from 'node:child_process';
import { ForksPoolWorker } from 'vitest/node';

const NAME = 'own-network';

class OwnNetworkWorker extends ForksPoolWorker {
  name = NAME;

  /** @returns {Promise<void>} */
  start() {
    // vitest has no option for the program that it forks, but takes a child that is there.
    if (spawnSync('unshare', ['--net', 'true']).status === 0)
      this._fork ??= fork(this.entrypoint, [], {
        execPath: 'unshare',
        execArgv: ['--net', process.execPath, ...this.execArgv],
        env: this.env,
        stdio: 'pipe',
        serialization: 'advanced',
      });
    return super.start();
  }
}

/**
 * For tests that multicast: each file runs in a network namespace of its own. Without the right to make one it
 * runs in the host's, so such tests check where they are.
 *
 * @type {{ pool: import('vitest/node').PoolRunnerInitializer }}
 */
export const OWN_NETWORK = {
  pool: { name: NAME, createPoolWorker: (options) => new OwnNetworkWorker(options) },
};
