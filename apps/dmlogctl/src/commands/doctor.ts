import { errorText, withTimeout } from '@dmlog/base';
import type { Connection, DaemonStatus } from '@dmlog/control';
import { ExitCode } from '@dmlog/mirrors';
import { declarationFindings } from '../doctor/declarations.js';
import { type CheckResult, type Facts, gatherFacts } from '../doctor/facts.js';
import { labelledReadFindings } from '../doctor/labelled-reads.js';
import { cacheFindings, machineFindings } from '../doctor/machine.js';
import { mirrorFindings, sharedBareLegFindings } from '../doctor/mirrors.js';
import { nextBootFindings } from '../doctor/next-boot.js';
import { isInItsUnit, processFindings } from '../doctor/process.js';
import { spareFindings } from '../doctor/spares.js';
import { unitOrderFindings } from '../doctor/unit.js';
import { witnessFindings } from '../doctor/witness.js';
import type { Environment } from '../shell/environment.js';

export interface Finding {
  /** `note`: advice on the set-up. It does not change the exit code. */
  readonly level: 'ok' | 'note' | 'problem';
  readonly what: string;
  /** What to do; empty where nothing has to be done. */
  readonly advice: string;
  /** The kind of a mirror's problem. */
  readonly code?: string;
}

type Check = (environment: Environment, facts: Facts) => CheckResult[] | Promise<CheckResult[]>;

/** The checks by their subjects, in the order of the output. They also run while no daemon answers. */
const CHECKS: Readonly<Record<string, Check>> = {
  mirrors: (_environment, facts) => mirrorFindings(facts),
  "daemon's process": (environment, { program, status }) => daemonFindings(environment, program, status),
  declarations: declarationFindings,
  'log devices': sharedBareLegFindings,
  witnesses: witnessFindings,
  'labelled reads': labelledReadFindings,
  spares: (environment) => spareFindings(environment),
  'write caches': (environment, { kernel }) => cacheFindings(environment, kernel?.mirrors ?? []),
  'next boot': nextBootFindings,
  machine: (environment, { status }) => machineFindings(environment, status),
};

/** A check may wait for a device that hangs. */
const CHECK_MS_MAX = 30_000;

/** `doctor`: each finding with what to do. The exit code is 0 only if no check has found a problem. */
export async function doctor(
  connection: Connection,
  { json }: { json?: boolean },
  environment: Environment,
): Promise<number> {
  const facts = await gatherFacts(connection, environment);
  const results = await Promise.all(
    Object.entries(CHECKS).map(([subject, check]) => bounded(subject, async () => check(environment, facts))),
  );
  const findings = results
    .flat()
    .map(([level, what, advice, code]): Finding => ({ level, what, advice, ...(code ? { code } : {}) }));
  environment.out(
    json === true ? `${JSON.stringify({ findings }, null, 2)}\n` : findings.map(lineOf).join(''),
  );
  return findings.some(({ level }) => level === 'problem') ? ExitCode.FOUND : ExitCode.OK;
}

/** A check that fails or does not end is a problem: an unknown state must not pass as healthy. */
async function bounded(subject: string, check: () => Promise<CheckResult[]>): Promise<CheckResult[]> {
  try {
    const late = `the check of the ${subject} has not ended in ${CHECK_MS_MAX / 1000} s`;
    const found = await withTimeout(check(), CHECK_MS_MAX);
    return found ?? [['problem', late, "look for a device that hangs in the kernel's log (dmesg)"]];
  } catch (error) {
    const advice = 'correct that error, and run doctor again. It needs root';
    return [['problem', `the ${subject} cannot be checked: ${errorText(error)}`, advice]];
  }
}

async function daemonFindings(
  { procRoot, unitProperties }: Environment,
  program: string,
  status: DaemonStatus | null,
): Promise<CheckResult[]> {
  if (status === null) return [];
  const daemon = { pid: status.pid, program };
  const unit = isInItsUnit(procRoot, daemon) ? await unitProperties(`${program}.service`) : '';
  return [...processFindings(procRoot, daemon), ...unitOrderFindings(program, unit)];
}

function lineOf({ level, what, advice }: Finding): string {
  return `${level.padEnd(7)}  ${what}\n${advice === '' ? '' : `         → ${advice}\n`}`;
}
