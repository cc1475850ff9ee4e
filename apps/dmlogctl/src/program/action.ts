import type { Connection } from '@dmlog/control';
import type { Environment } from '../shell/environment.js';

/** What a command does, with its arguments and options as commander gives them. */
export type Action = (
  args: readonly [never, ...never[]],
  flags: never,
  connection: () => Connection,
  environment: Environment,
) => Promise<number>;
