/**
 * dmlogctl: manages device-mapper userspace dirty logs. The program is `dist/cli.cjs`. This entry runs it
 * from other programs.
 *
 * @example
 * ```ts
 * import { dmlogctl, systemEnvironment } from '@dmlog/dmlogctl';
 *
 * const exitCode = await dmlogctl(['status', '--json'], systemEnvironment(AbortSignal.timeout(5000)));
 * ```
 *
 * @packageDocumentation
 */

export type { Content, Signature } from '@dmlog/block-device';
export { ExitCode, type TypedDevice } from '@dmlog/mirrors';
export { dmlogctl, systemEnvironment } from './dmlogctl.js';
export { EXIT_CODE_TEXTS } from './program.js';
export type { Environment, Terminal } from './shell/environment.js';
