import type { Connection } from '@dmlog/control';
import type { MirrorEnvironment } from '@dmlog/mirrors';

/** What the commands touch; tests give their own. */
export interface Environment extends MirrorEnvironment {
  /** Asks systemd for the properties of a unit. */
  readonly unitProperties: UnitProperties;
  readonly procRoot: string;
  /** The terminal, where standard input and output are one. */
  readonly terminal: Terminal | null;
}

/** A terminal that can be drawn on. */
export interface Terminal {
  readonly columns: number;
  readonly rows: number;
  readonly onKey: (listener: (key: string) => void) => () => void;
  readonly onResize: (listener: () => void) => () => void;
}

/**
 * The output of `systemctl show` for a unit, one `Name=value` per line. Empty if systemd does not run or does
 * not know the unit.
 */
export type UnitProperties = (unit: string) => Promise<string>;

/** What a command does, with its arguments and options as commander gives them. */
export type Action = (
  args: readonly [never, ...never[]],
  flags: never,
  connection: () => Connection,
  environment: Environment,
) => Promise<number>;
