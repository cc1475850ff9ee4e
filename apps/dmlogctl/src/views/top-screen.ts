import { sleep } from '@dmlog/base';
import type { Connection, LogRegions } from '@dmlog/control';
import { byName, LATENCY_SAMPLES } from '@dmlog/control/internal';
import { CommandFailure, ExitCode } from '@dmlog/mirrors';
import { mirrorsToShow } from '@dmlog/mirrors/internal';
import type { Environment, Terminal } from '../shell/environment.js';
import { Screen } from '../shell/terminal.js';
import { frame, mapCells, type View } from './top-frame.js';
import type { Sample } from './top-logs.js';

/** Reading the legs' letters starts processes, so it is done once in this many samples. */
const POLLS_PER_LEG_CHECK = 5;

/** `top`: a live view, until `q` or an interrupt. `first` is the initial view. */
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
  let wake = new AbortController();
  // Before the screen is taken: an error is printed as that of any command.
  let now = await takeSample(connection, view, environment, terminal, null, true);
  /** Oldest first. Rates are measured from the last entry. */
  const history = [now];
  const screen = new Screen(out);
  const colours = environment.display?.colours ?? true;
  let sampleCount = 1;
  const draw = (): void => {
    const compared = { now, before: history.at(-1) as Sample, earlier: history[0] as Sample };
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
    wake.abort();
  });
  const offResize = terminal.onResize(() => {
    screen.forget();
    draw();
  });
  try {
    draw();
    while (!until.aborted) {
      await sleep(interval * 1000, { signal: AbortSignal.any([until, wake.signal]) });
      const wasWoken = wake.signal.aborted;
      wake = new AbortController();
      if (until.aborted) break;
      if (!view.paused) {
        const withLegs = sampleCount++ % POLLS_PER_LEG_CHECK === 0;
        const next = await takeSample(connection, view, environment, terminal, now, withLegs);
        // A sample that a key has triggered comes too early to give rates, so the history stays as it is.
        if (!wasWoken && now !== history.at(-1)) history.push(now);
        if (history.length > LATENCY_SAMPLES) history.shift();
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

async function takeSample(
  connection: Connection,
  view: View,
  environment: Environment,
  terminal: Terminal,
  last: Sample | null,
  withLegs: boolean,
): Promise<Sample> {
  const status = byName((await connection.status()).status);
  const mirrors =
    last !== null && !withLegs ? last.mirrors : ((await mirrorsToShow(environment, status)) ?? []);
  const requests = (await connection.request('requests')) as Sample['requests'];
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
