/**
 * Makes, starts, repairs and compares mirrors, as `dmlogctl` does, and reads their declarations.
 *
 * @packageDocumentation
 */

export { CommandFailure, ExitCode } from './common/failure.js';
export {
  type Declaration,
  DeclarationError,
  formatDeclaration,
  parseDeclaration,
  withDeclared,
  withDeclaredLegs,
} from './declarations/schema.js';
export * from './deprecated.js';
export type { TypedDevice } from './devices/block-device.js';
export type { MirrorEnvironment } from './environment/environment.js';
export { type BareMirror, Mirrors, type MirrorsOptions } from './mirrors.js';
export type { LegChange } from './operations/change-legs.js';
export type { LabelledFlags } from './operations/create-labelled.js';
export type { GrowFlags } from './operations/grow-labelled.js';
export type { ImportFlags } from './operations/import.js';
export { type RegionState, type ScrubInit, type ScrubIo, type ScrubReport, scrub } from './scrub/compare.js';
