import { errorText, withTimeout } from '@dmlog/base';

const STATUS_MS_MAX = 3000;
const LINES_MAX = 8;
const LINE_CHARACTERS_MAX = 160;
const STATUS_CHARACTERS_MAX = 1500;

interface Reporter {
  status(): Promise<unknown>;
  lines(): Record<string, unknown>[];
}

const running = new Map<Reporter, string>();

/** Includes the daemon in {@link reportDaemons} until it has ended. */
export function addToReport(machineName: string, daemon: Reporter, exited: Promise<unknown>): void {
  const remove = (): boolean => running.delete(daemon);
  running.set(daemon, machineName);
  exited.then(remove, remove);
}

/** The last messages and the logs' status of each running daemon. CI keeps no files, so a failure carries this. */
export async function reportDaemons(): Promise<string> {
  const reports = [...running].map(async ([daemon, name]) => {
    const messages = daemon
      .lines()
      .filter(({ level }) => level !== 'debug')
      .slice(-LINES_MAX)
      .map(({ time, msg }) => `${time} ${msg}`.slice(0, LINE_CHARACTERS_MAX));
    const status = await withTimeout(daemon.status(), STATUS_MS_MAX).then(statusText, errorText);
    return [`--- the daemon of ${name}`, ...messages, status.slice(0, STATUS_CHARACTERS_MAX)].join('\n');
  });
  return (await Promise.all(reports)).join('\n');
}

/** Of a clustered log only the group's part, which shows what a request waits for. */
function statusText(status: unknown): string {
  if (status === undefined) return 'it does not answer';
  const { logs = [] } = status as { readonly logs?: readonly { readonly cluster?: object }[] };
  return JSON.stringify(logs.map((log) => log.cluster ?? log));
}
