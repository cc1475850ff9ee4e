/** What the modelled devices share of `dmsetup`. */

/** The name under which users know the mirror. */
export const MIRROR_NAME = 'm';
/** Of the mirror's log. It has the form that a labelled mirror needs. */
export const LOG_UUID = '51515151-5151-5151-5151-515151515151';

/** The kernel has refused a command. */
export class DmsetupError extends Error {}

/** Called with what dmsetup prints, or with why it failed. */
export type Done = (result: string | Error) => void;
