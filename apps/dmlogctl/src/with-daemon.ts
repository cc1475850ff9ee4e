/**
 * The commands that run a daemon of their own. The program has them in a second file, as they are half of its
 * code.
 */
export { demo } from './commands/demo.js';
export { replay } from './commands/replay.js';
