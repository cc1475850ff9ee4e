import { anchoredAs, shellQuote } from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import type { CheckResult, Facts } from './facts.js';

/** Finds local labelled mirrors without direct reads, as an older dmlogctl may have started them. */
export function labelledReadFindings({ sysfsRoot }: Environment, { status }: Facts): CheckResult[] {
  return (status?.logs ?? []).flatMap(({ state, cluster, reads, dmName: name }): CheckResult[] => {
    if (state !== 'live' || cluster !== undefined || reads !== undefined) return [];
    if (name === null || anchoredAs(name, { sysfsRoot }) === null) return [];
    const what = `${name} is labelled and has no direct reads: a read can return old data if legs fail in a rebuild`;
    return [['problem', what, `modprobe dm-delay && dmlogctl adjust ${shellQuote(name)}`, 'no-direct-reads']];
  });
}
