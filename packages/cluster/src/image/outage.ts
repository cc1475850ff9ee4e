/**
 * How the daemon wants a failing log device treated (docs/internals/failover.md). The default fails FLUSH.
 */
export class ImageOutage {
  /** What becomes of requests that need the image while its device fails. `waive`: they do without it. */
  policy: 'fail' | 'wait' | 'waive' = 'fail';
  /** Some node may have done without the image. What is read from it then calls no region clean. */
  isOutdated = false;
}
