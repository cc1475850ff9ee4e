import { sleep } from '@dmlog/base';
import type { Connection, LogRegions } from '@dmlog/control';
import { byName, LATENCY_LOOKS } from '@dmlog/control/internal';
import { CommandFailure, ExitCode } from '@dmlog/mirrors';
import { mirrorsToShow } from '@dmlog/mirrors/internal';
import type { Environment, Terminal } from '../shell/environment.js';
import { Screen } from '../shell/terminal.js';
import { frame, mapCells, type View } from './top-frame.js';
import type { Look } from './top-logs.js';

/** Reading the legs' letters starts processes, so it is done once in this many looks. */
const LOOKS_PER_LEG_LOOK = 5;

/** `top`: a live view, until `q` or an interrupt. `first` says how it begins. */
export async function top(
  connection: Connection,
  { interval }: { interval: number },
  environment: Environment,
  first: Partial<View> = {},
): Promise<number> {
  const { terminal, out, signal } = environment;
  if (terminal === null)
    throw new CommandFailure(ExitCode.USAGE, 'top needs a terminal; use dmlogctl status, or dmlogctl watch');
  const view: View = { selected: 0, paused: false, ...first };
  const ended = new AbortController();
  const until = AbortSignal.any([signal, ended.signal]);
  let hurry = new AbortController();
  // Before the screen is taken: an error is printed as that of any command.
  let now = await look(connection, view, environment, terminal, null, true);
  /** Oldest first. Rates are measured from the last entry. */
  const past = [now];
  const screen = new Screen(out);
  const colours = environment.display?.colours ?? true;
  let looks = 1;
  const draw = (): void => {
    const compared = { now, before: past.at(-1) as Look, earlier: past[0] as Look };
    screen.draw(
      frame(connection.program, compared, view, { columns: terminal.columns, rows: terminal.rows, colours }),
    );
  };
  const offKey = terminal.onKey((key) => {
    if (key === 'q' || key === 'interrupt') ended.abort();
    else if (key === 'up' || key === 'k') view.selected--;
    else if (key === 'down' || key === 'j') view.selected++;
    else if (key === ' ') view.paused = !view.paused;
    else return;
    view.selected = Math.max(0, Math.min(view.selected, now.status.logs.length - 1));
    hurry.abort();
  });
  const offResize = terminal.onResize(() => {
    screen.forget();
    draw();
  });
  try {
    draw();
    while (!until.aborted) {
      await sleep(interval * 1000, { signal: AbortSignal.any([until, hurry.signal]) });
      const wasHurried = hurry.signal.aborted;
      hurry = new AbortController();
      if (until.aborted) break;
      if (!view.paused) {
        const withLegs = looks++ % LOOKS_PER_LEG_LOOK === 0;
        const next = await look(connection, view, environment, terminal, now, withLegs);
        // A look that a key has hurried tells no rates: the ones before are kept.
        if (!wasHurried && now !== past.at(-1)) past.push(now);
        if (past.length > LATENCY_LOOKS) past.shift();
        now = next;
      }
      draw();
    }
  } finally {
    offKey();
    offResize();
    screen.close();
  }
  return ExitCode.OK;
}

async function look(
  connection: Connection,
  view: View,
  environment: Environment,
  terminal: Terminal,
  last: Look | null,
  withLegs: boolean,
): Promise<Look> {
  const status = byName((await connection.status()).status);
  const mirrors =
    last !== null && !withLegs ? last.mirrors : ((await mirrorsToShow(environment, status)) ?? []);
  const requests = (await connection.request('requests')) as Look['requests'];
  const log = status.logs[Math.min(view.selected, status.logs.length - 1)];
  const cells = mapCells(terminal);
  const regions =
    log === undefined
      ? null
      : ((await connection
          .request('regions', { log: log.luid, cells })
          .catch(() => last?.regions ?? null)) as LogRegions | null);
  return { status, mirrors, requests, regions, atMs: performance.now() };
}
