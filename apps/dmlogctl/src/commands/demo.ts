import { Connection } from '@dmlog/control';
import { ExitCode } from '@dmlog/mirrors';
import { FIRST_TO_FAIL, startDemo } from '../demo/demo-daemon.js';
import type { Environment } from '../shell/environment.js';
import { top } from '../views/top-screen.js';

/** `demo`: page, `status` and `top` where there is no device-mapper. On a terminal `top` is shown at once. */
export async function demo({ http }: { readonly http: string }, environment: Environment): Promise<number> {
  const { out, signal, terminal } = environment;
  const daemon = await startDemo(http);
  try {
    const banner = [
      'DEMO: a modelled kernel and disks, the real daemon. Watch home lose a leg.',
      `page:      ${daemon.page ?? `cannot be served at ${http}`}`,
      `elsewhere: dmlogctl --runtime-dir ${daemon.runtimeDir} status`,
    ];
    if (terminal !== null) {
      return await top(
        new Connection({ runtimeDir: daemon.runtimeDir }),
        { interval: 1 },
        { ...environment, dmsetup: daemon.dmsetup },
        { banner, selected: FIRST_TO_FAIL },
      );
    }
    out(`${banner.join('\n')}\n`);
    await new Promise<void>((resolve) => {
      if (signal.aborted) resolve();
      signal.addEventListener('abort', () => resolve());
    });
    return ExitCode.OK;
  } finally {
    await daemon.close();
  }
}
