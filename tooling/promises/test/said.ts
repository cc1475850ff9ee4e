import { dmlogctl, systemEnvironment } from '@dmlog/dmlogctl';

/** What today's dmlogctl prints. */
export async function saidByDmlogctl(...args: string[]): Promise<string> {
  const said: string[] = [];
  const out = (text: string | Uint8Array) => void said.push(String(text));
  await dmlogctl(args, { ...systemEnvironment(AbortSignal.abort()), out });
  return said.join('');
}
