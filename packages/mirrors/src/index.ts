/**
 * Mirrors as an administrator means them: declared in files, and compared leg by leg while they are in use.
 *
 * @packageDocumentation
 */
export {
  DECLARATION_SUFFIX,
  type Declaration,
  declaredName,
  formatDeclaration,
  isKernelName,
  parseDeclaration,
  SPARE_AFTER_SECONDS_DEFAULT,
  WAIT_SECONDS_DEFAULT,
  withDeclared,
  withDeclaredLegs,
} from './declaration.js';
export { DeclarationError } from './errors.js';
export {
  type ChosenLegs,
  chooseLegs,
  type LegMatch,
  matchOf,
  recordAfterBareUse,
  recordWithout,
} from './legs.js';
export {
  type RegionState,
  type ScrubInit,
  type ScrubIo,
  type ScrubReport,
  scrub,
} from './scrub.js';
