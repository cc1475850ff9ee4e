/** Seeds in which all daemons lose their state at once, just after legs have failed. */
import { isInBand } from '../families.js';

const WEIGHT = 16;

export const losesAllStates = (seed: number): boolean => isInBand(seed, 540_000, 550_000);

export const lostStateFaultsOf = (seed: number): 'loseAllStates'[] =>
  Array(losesAllStates(seed) ? WEIGHT : 0).fill('loseAllStates');
