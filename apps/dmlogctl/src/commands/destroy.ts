import { CommandFailure, ExitCode } from '@dmlog/mirrors';
import { destroyLabelled, requireLabelled } from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';

/** `destroy`, after a question. */
export async function destroy(
  name: string,
  { yes }: { readonly yes?: boolean },
  environment: Environment,
): Promise<number> {
  await requireLabelled(name, environment);
  if (yes !== true && !(await isConfirmed(name, environment)))
    throw new CommandFailure(ExitCode.NOT_DONE, `${name} stays as it is`);
  return destroyLabelled(name, environment);
}

async function isConfirmed(name: string, { terminal, out }: Environment): Promise<boolean> {
  if (terminal === null)
    throw new CommandFailure(
      ExitCode.USAGE,
      `all data of ${name} would be lost: give --yes; nothing was changed`,
    );
  out(`All data of ${name} will be lost. Go on? [y/N] `);
  const key = await new Promise<string>((resolve) => {
    const stop = terminal.onKey((pressed) => {
      stop();
      resolve(pressed);
    });
  });
  out('\n');
  return key.toLowerCase() === 'y';
}
