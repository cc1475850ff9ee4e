/** Names that a release has exported, and that are no part of this package's API any more. They stay. */

export {
  /** @deprecated Use `ChosenLegs` of @dmlog/legs. */
  type ChosenLegs,
  /** @deprecated Use `chooseLegs` of @dmlog/legs. */
  chooseLegs,
  /** @deprecated Use `LegMatch` of @dmlog/legs. */
  type LegMatch,
  /** @deprecated Use `matchOf` of @dmlog/legs. */
  matchOf,
  /** @deprecated Use `recordAfterBareUse` of @dmlog/legs. */
  recordAfterBareUse,
  /** @deprecated Use `recordWithout` of @dmlog/legs. */
  recordWithout,
} from '@dmlog/legs';
export {
  /** @deprecated Internal. */
  DECLARATION_SUFFIX,
  /** @deprecated Internal. */
  declaredName,
  /** @deprecated Internal. */
  isKernelName,
  /** @deprecated Internal. */
  SPARE_AFTER_SECONDS_DEFAULT,
  /** @deprecated Internal. */
  WAIT_SECONDS_DEFAULT,
} from './declarations/schema.js';
