import type { Connection } from '@dmlog/control';

/**
 * One entry of `refusals` in the daemon's status: a log that it did not make. Older daemons have no such
 * field.
 */
interface Refusal {
  readonly time: string;
  readonly uuid: string;
  readonly message: string;
}

function isRefusal(entry: unknown): entry is Refusal {
  const { time, uuid, message } = (entry ?? {}) as Partial<Record<keyof Refusal, unknown>>;
  return typeof time === 'string' && typeof uuid === 'string' && typeof message === 'string';
}

/**
 * Says why the daemon refused a log with one of these uuids since `sinceMs` (wall clock), or that no daemon
 * runs. Null if the daemon gives no reason. Never rejects, because it only explains another failure.
 */
export async function refusalOf(
  connection: Connection,
  uuids: readonly string[],
  sinceMs: number,
): Promise<string | null> {
  try {
    const { refusals } = ((await connection.request('status')) ?? {}) as { refusals?: unknown };
    if (!Array.isArray(refusals)) return null;
    const its = refusals
      .filter(isRefusal)
      .filter(({ time, uuid }) => uuids.includes(uuid) && Date.parse(time) >= sinceMs);
    const last = its.at(-1);
    return last === undefined ? null : `${connection.program} refused the log: ${last.message}`;
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'ERR_CONTROL_NOT_RUNNING') return null;
    return `no log daemon is running at ${connection.path}: start singled or clusterd, then try again (--runtime-dir where it is elsewhere)`;
  }
}
