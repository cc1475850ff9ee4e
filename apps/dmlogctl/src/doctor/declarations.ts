/** Compares live mirrors with their declarations: the next start makes what is declared. */

import { SECTOR_BYTES } from '@dmlog/base';
import type { LogStatus } from '@dmlog/control';
import { missingOf } from '@dmlog/control/internal';
import { legsIn, type MirrorLine, parseMirrorLine } from '@dmlog/device-mapper';
import {
  hasDirectReads,
  hasDirectWrites,
  hasNeedsLog,
  isClustered,
  logDeviceOf,
  standInPath,
  uuidsOf,
} from '@dmlog/device-mapper/internal';
import type { Declaration } from '@dmlog/mirrors';
import {
  bareLegsOf,
  belongsToLvm,
  chooseLegAdvice,
  declaredNames,
  fileOf,
  liveSectorBytes,
  MIRRORS_DIRECTORY,
  nodeOfNumber,
  numberOrNull,
  parseBytes,
  probeLeg,
  readDeclaration,
  readMirror,
  requireFit,
  requireWritable,
} from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import type { CheckResult, Facts } from './facts.js';

/** Other checks report declarations that cannot be read, mirrors that are down, and legs that are missing. */
export async function declarationFindings(environment: Environment, facts: Facts): Promise<CheckResult[]> {
  const directory = environment.mirrorsDirectory ?? MIRRORS_DIRECTORY;
  const found: CheckResult[] = [];
  for (const name of await declaredNames(directory).catch(() => [])) {
    const declaration = await readDeclaration(directory, name).catch(() => null);
    if (declaration === null) continue;
    const advice = chooseLegAdvice({ name, isClustered: declaration.clustered === true, isDeclared: true });
    for (const { finding } of await bareLegsOf(name, environment))
      found.push(['problem', `the legs of ${name} may differ: ${finding}`, advice, 'bare-leg']);
    const uuid = facts.kernel?.mirrors.find((mirror) => mirror.name === name)?.uuid;
    const log = facts.status?.logs.find((one) => one.uuid === uuid && one.state === 'live');
    if (log !== undefined)
      found.push(...(await liveFindings(declaration, log, fileOf(directory, name), environment)));
    else if (uuid === undefined && facts.kernel?.devices.some((device) => device.name === name))
      found.push(...(await foreignTableFindings(name, fileOf(directory, name), environment)));
  }
  return found;
}

/** A device has the mirror's name, and no log of the daemon. `dmsetup remove --force` leaves one that fails all I/O. */
async function foreignTableFindings(
  name: string,
  file: string,
  environment: Environment,
): Promise<CheckResult[]> {
  const { name: holder, lines } = await readMirror(name, environment);
  const [line] = lines;
  // It is half made, or down, or has just come up.
  if (holder !== name || line === undefined || uuidsOf(lines).length > 0) return [];
  const [what, fix] =
    parseMirrorLine(line) === null
      ? [
          `it is not a mirror, and has the table "${line.split(' ', 3).join(' ')}"`,
          `stop using it, then: dmsetup remove ${name} && dmlogctl up ${name}`,
        ]
      : ['the kernel keeps its log, so dmlog does not watch its legs', `dmlogctl mirror attach ${name}`];
  const advice = `if the device is right, remove ${file}; otherwise ${fix}`;
  return [['problem', `${name} is not as declared: ${what}`, advice, 'not-as-declared']];
}

async function liveFindings(
  declaration: Declaration,
  log: LogStatus,
  file: string,
  environment: Environment,
): Promise<CheckResult[]> {
  const { name } = declaration;
  if (await belongsToLvm(name, environment))
    return [['problem', `${name} belongs to LVM, and is declared, too`, `remove ${file}`, 'not-as-declared']];
  const [line = '', ...more] = (await readMirror(name, environment)).lines;
  const mirror = parseMirrorLine(line);
  // The mirror has gone since the daemon was asked.
  if (mirror === null && more.length === 0) return [];
  const differences =
    mirror === null || more.length > 0
      ? ['it has several segments']
      : [
          ...(declaration.labelled === true
            ? []
            : await deviceDifferences(declaration, line, log, environment)),
          ...settingDifferences(declaration, mirror),
        ];
  const found = await unfitSpares(declaration, line, environment);
  if (differences.length === 0) return found;
  const advice = `correct ${file}, as the next start will use it; or, if the file is right: dmlogctl adjust ${name}`;
  return [
    ['problem', `${name} is not as declared: ${differences.join('; ')}`, advice, 'not-as-declared'],
    ...found,
  ];
}

/** No device is opened: a leg may hang. */
async function deviceDifferences(
  { name, legs, log: only, logs = only === undefined ? [] : [only] }: Declaration,
  line: string,
  status: LogStatus,
  { sysfsRoot }: Environment,
): Promise<string[]> {
  // The declared name of a pulled disk leads nowhere. That is no fault of the file.
  if (status.deviceFaults?.some(({ kind }) => kind === 'gone') === true) return [];
  const declared = await Promise.all(legs.map(numberOrNull));
  const live = [...new Set(legsIn(line).map(({ device }) => device))];
  const differences = live
    .filter((number) => !declared.includes(number))
    // A disk that was pulled has no node.
    .flatMap((number) => nodeOfNumber(sysfsRoot, number) ?? [])
    .filter((node) => node !== standInPath(name))
    .map((node) => `its leg ${node} is not declared`);
  const absent = legs.filter((_, i) => !live.includes(declared[i] ?? ''));
  if (absent.length > missingOf(status).length)
    differences.push(...absent.map((path) => `the declared leg ${path} is not in its table`));
  const { log } = parseMirrorLine(line) as MirrorLine;
  const device = logDeviceOf(log);
  const logNumbers = await Promise.all(logs.map(numberOrNull));
  const copies = status.logCopies ?? [{ deviceNumber: device, state: 'current' }];
  const declaredLogs = `${logs.join(' and ') || 'none'} is declared`;
  if (device === null) {
    if (logs.length > 0 && status.failedLog === undefined)
      differences.push(`its log is in memory, and ${declaredLogs}`);
    return differences;
  }
  for (const { deviceNumber, state } of copies)
    if (deviceNumber !== null && state !== 'missing' && !logNumbers.includes(deviceNumber))
      differences.push(
        `its log is on ${nodeOfNumber(sysfsRoot, deviceNumber) ?? deviceNumber}, and ${declaredLogs}`,
      );
  const unused = logs.filter((_, i) => !copies.some(({ deviceNumber }) => deviceNumber === logNumbers[i]));
  if (logs.length > copies.length) differences.push(`its log has no copy on ${unused.join(' and ')}`);
  return differences;
}

function settingDifferences(
  {
    size,
    regionSize,
    uuid,
    clustered = false,
    directWrites = false,
    directReads = directWrites,
    needsLog = false,
  }: Declaration,
  { lengthSectors, log }: MirrorLine,
): string[] {
  const sectorsOf = (text: string | undefined, key: string): string | undefined =>
    text === undefined ? undefined : `${Math.floor(parseBytes(text, key) / SECTOR_BYTES)}s`;
  const settings = [
    ['size', sectorsOf(size, 'size'), `${lengthSectors}s`],
    ['regionSize', sectorsOf(regionSize, 'regionSize'), `${log.args[logDeviceOf(log) === null ? 0 : 1]}s`],
    ['uuid', uuid, log.uuid],
    ['clustered', clustered, isClustered(log)],
    ['directReads', directReads, hasDirectReads(log)],
    ['directWrites', directWrites, hasDirectWrites(log)],
    ['needsLog', needsLog, hasNeedsLog(log)],
  ] as const;
  return settings.flatMap(([key, declared, live]) =>
    declared === undefined || declared === live ? [] : `${key} is ${live}, and ${declared} is declared`,
  );
}

async function unfitSpares(
  { name, spares = [], spareLogs = [] }: Declaration,
  line: string,
  environment: Environment,
): Promise<CheckResult[]> {
  const found: CheckResult[] = [];
  for (const path of [...spares, ...spareLogs]) {
    const spare = await probeLeg(path, environment).catch(() => null);
    if (spare === null) continue;
    const sectorBytes = await liveSectorBytes(legsIn(line), environment);
    try {
      if (spareLogs.includes(path)) requireWritable(spare);
      else
        requireFit(spare, { name, lengthSectors: Number(parseMirrorLine(line)?.lengthSectors), sectorBytes });
    } catch (error) {
      const what = `a spare of ${name} would be refused: ${(error as Error).message}`;
      found.push(['problem', what, 'declare another spare', 'unfit-spare']);
    }
  }
  return found;
}
