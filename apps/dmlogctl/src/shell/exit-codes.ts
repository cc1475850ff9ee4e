/** One line per exit code, for help and manual. */
export const EXIT_CODE_TEXTS: readonly (readonly [code: number, text: string])[] = [
  [0, 'done; nothing is wrong'],
  [
    1,
    'what was looked at is not as it should be (verify, repair without --write, inspect --difference, scrub, doctor, replay)',
  ],
  [64, 'wrong command line'],
  [65, 'the file or device holds no log image, no trace, or no declaration of a mirror'],
  [66, 'there is no such file, device, log or mirror'],
  [69, 'no daemon answers'],
  [70, 'internal error: please report it'],
  [71, 'dmsetup, a file or a device failed'],
  [75, 'not done in time: try again'],
  [77, 'missing rights: run as root'],
];
