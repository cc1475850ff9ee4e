/**
 * In the place of the daemon's `health/health-watch.ts`, which reads the host's sysfs and declarations. It only
 * tells operators, and no decision of a daemon depends on it.
 */
export class HealthWatch {
  readonly status = {};

  start(): void {}

  close(): void {}

  healthOf(): object {
    return {};
  }
}
