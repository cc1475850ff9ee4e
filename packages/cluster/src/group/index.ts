export * from './contract.js';
export { type CorosyncGroupOptions, corosyncGroup } from './corosync.js';
export * from './simulated.js';
