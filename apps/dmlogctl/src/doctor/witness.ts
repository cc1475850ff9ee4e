import fs from 'node:fs';
import { errorText } from '@dmlog/base';
import { anchoredAs, labelOfOpenDisk, shellQuote, witnessFileOf } from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import type { CheckResult, Facts } from './facts.js';

type Reader = Awaited<ReturnType<NonNullable<Environment['detachedReader']>>>;

const BRING_BACK = 'bring the witness device back: the daemon then uses it again';

/** Finds labelled mirrors that have lost their witness. Only the labels show that on every node. */
export async function witnessFindings(
  { detachedReader, sysfsRoot }: Environment,
  { kernel, status }: Facts,
): Promise<CheckResult[]> {
  if (detachedReader === undefined) return [];
  const found = (kernel?.mirrors ?? []).map(async ({ name, uuid, legs: [leg] }): Promise<CheckResult[]> => {
    const log = status?.logs.find((one) => one.uuid === uuid && one.state === 'live');
    if (log === undefined || anchoredAs(name, { sysfsRoot }) === null) return [];
    // Other checks report a leg that fails, hangs or is gone.
    if (leg?.health !== 'A' || log.deviceFaults?.some(({ device }) => device === leg.device)) return [];
    try {
      return await judgeLabel(name, await detachedReader(leg.device));
    } catch (error) {
      const why = errorText(error).replace(/\s+/g, ' ').trim();
      const what = `the label of ${name} on ${leg.path ?? leg.device} cannot be read: ${why}`;
      return [['problem', what, 'run this as root, or repair or replace that leg']];
    }
  });
  return (await Promise.all(found)).flat();
}

async function judgeLabel(name: string, leg: Reader): Promise<CheckResult[]> {
  const reading = await labelOfOpenDisk({
    name,
    read: async (target, position) => target.set(await leg.read(target.byteLength, position)),
    write: () => Promise.reject(new Error('doctor writes nothing')),
    close: async () => {},
  });
  if (reading.kind !== 'label') throw new Error(`it is ${reading.kind === 'none' ? 'gone' : reading.kind}`);
  const { mirror, witness: named, witnessDevice, isClustered } = reading.label;
  const witness = named === witnessDevice || fs.existsSync(witnessFileOf(mirror)) ? named : null;
  const lost = (advice: string): CheckResult[] => [
    ['problem', `${name} has lost its witness: a lone leg may not start by itself`, advice, 'no-witness'],
  ];
  if (witnessDevice === null) {
    if (witness !== null || isClustered) return [];
    const argument = shellQuote(name);
    return lost(
      `make /etc/dmlog/witness writable, then: dmlogctl down ${argument} && dmlogctl up ${argument}`,
    );
  }
  if (witness === null) return lost(BRING_BACK);
  if (witness === witnessDevice) return [];
  return [
    [
      'note',
      `the witness device of ${name} is missing, and a file on this machine is used instead`,
      BRING_BACK,
    ],
  ];
}
