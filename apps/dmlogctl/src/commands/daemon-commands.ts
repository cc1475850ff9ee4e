import type { Connection, LogEvent, Settings } from '@dmlog/control';
import type { SettingsChange } from '@dmlog/daemon/internal';
import { CommandFailure, ExitCode } from '@dmlog/mirrors';
import type { Environment } from '../shell/environment.js';

/** The client waits this much longer than the daemon does. */
const ANSWER_MARGIN_MS = 5000;

/** `flush`: writes the clears that lazy clear has delayed. */
export async function flush(
  connection: Connection,
  log: string | undefined,
  { timeout, json }: { timeout: number; json?: boolean },
  { out }: Environment,
): Promise<number> {
  const timeoutMs = timeout * 1000;
  const params = { ...(log === undefined ? {} : { log }), timeoutMs };
  const answer = await connection.request('flush', params, timeoutMs + ANSWER_MARGIN_MS);
  const { logs } = answer as { logs: { uuid: string; released: number }[] };
  if (json === true) out(`${JSON.stringify(answer, null, 2)}\n`);
  else if (logs.length === 0) out('no logs\n');
  else out(logs.map(({ uuid, released }) => `${uuid}: ${released} regions released\n`).join(''));
  return ExitCode.OK;
}

/** `fenced`: the operator confirms that a lost node cannot write any more. */
export async function fenced(connection: Connection, node: string, { out }: Environment): Promise<number> {
  if (!/^[1-9]\d{0,9}$/.test(node))
    throw new CommandFailure(
      ExitCode.USAGE,
      `${JSON.stringify(node)} is not a node id: give the number that dmlogctl status shows`,
    );
  const { logs } = (await connection.request('fenced', { node: Number(node) })) as { logs: string[] };
  out(logs.map((uuid) => `${uuid}: recovery does not wait for node ${node} any more\n`).join(''));
  return ExitCode.OK;
}

/** `settings`: shows them, or changes some. */
export async function settings(
  connection: Connection,
  change: SettingsChange & { json?: boolean },
  { out }: Environment,
): Promise<number> {
  const { json, ...wanted } = change;
  const answer = await connection.request('settings', Object.keys(wanted).length === 0 ? undefined : wanted);
  const {
    lazyClearMs,
    lazyClearRegionsMax,
    logLevel,
    markAheadBytes = 0,
    resyncRateMax = 0,
    hotBytesMax = 0,
  } = answer as Settings;
  out(
    json === true
      ? `${JSON.stringify(answer, null, 2)}\n`
      : `lazy-clear-ms           ${lazyClearMs}\nlazy-clear-regions-max  ${lazyClearRegionsMax}\nlog-level               ${logLevel}\nmark-ahead-bytes        ${markAheadBytes}\nresync-rate-max         ${resyncRateMax}\nhot-bytes-max           ${hotBytesMax}\n`,
  );
  return ExitCode.OK;
}

/** `watch`: one JSON line per event, until it is interrupted. */
export async function watch(
  connection: Connection,
  { events }: { events?: readonly string[] },
  { out, error, signal }: Environment,
): Promise<number> {
  await connection.stream('watch', null, {
    onEvent: (event) => {
      if (events === undefined || events.includes((event as LogEvent).event))
        out(`${JSON.stringify(event)}\n`);
    },
    onDropped: (count) => error(`dmlogctl: ${count} events were lost, because they were not read in time\n`),
    signal,
  });
  return ExitCode.OK;
}
