/** Names that a release has exported, and that are no part of this package's API any more. They stay. */

export {
  /** @deprecated Use `persistentName`. */
  persistentName as lastingName,
} from './persistent-names.js';
