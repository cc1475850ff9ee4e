import { openRuntimeState, type Program, startDaemon } from '@dmlog/daemon';
import manifest from '../package.json';

/** Serves `core` and `disk` logs, and keeps their state for its successor. It contains no cluster code. */
export const singled: Program = {
  name: 'singled',
  description: 'Serves device-mapper userspace dirty logs on one machine',
  version: manifest.version,
  serve: (config, logger, start) => startDaemon(config, logger, { openState: openRuntimeState }, start),
};
