import type { Condition, DaemonStatus, DeviceTrouble, LogStatus } from '@dmlog/control';

/** What `/api/status` answers: a daemon's status, with what a person sees first. */
export interface PageStatus extends DaemonStatus {
  readonly host: string;
  readonly troubles: readonly DeviceTrouble[];
  logs: PageLog[];
}

export interface PageLog extends LogStatus {
  readonly condition: Condition;
  readonly troubles: readonly DeviceTrouble[];
}
