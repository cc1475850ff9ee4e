import { existsSync } from 'node:fs';
import { errorText, sleep } from '@dmlog/base';
import type { Connection, DaemonStatus, DeclaredMirror } from '@dmlog/control';
import { goneDevices } from '@dmlog/daemon/internal';
import { allTables, type Dmsetup } from '@dmlog/device-mapper';
import { innerName, mirrorNameOf, parseDevices, uuidsOf } from '@dmlog/device-mapper/internal';
import {
  type MirrorView,
  readDeclaredMirrors,
  readMirrorViews,
  withKernelTimeout,
} from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';

/** How often, and how far apart, a suspended routing device is checked again. */
const RECHECKS = 5;
const RECHECK_MS = 300;

/** A device-mapper device of any kind. */
export interface DeviceState {
  readonly name: string;
  readonly isSuspended: boolean;
  /** A table is loaded and waits for a resume. */
  readonly hasLoadedTable: boolean;
}

export interface KernelFacts {
  /** The mirrors with a userspace log. Without a daemon they have no legs: the kernel would wait for it. */
  readonly mirrors: readonly MirrorView[];
  readonly devices: readonly DeviceState[];
}

/** What a check of `doctor` has found. `code` names the kind of a mirror's problem, for scripts. */
export type CheckResult = readonly [
  level: 'ok' | 'note' | 'problem',
  what: string,
  advice: string,
  code?: string,
];

/**
 * What the daemon and the kernel report. Each is asked once, and all checks of `doctor` share the answers.
 */
export interface Facts {
  readonly program: string;
  /** Null: no daemon answers, for the reason `daemonError`. */
  readonly status: DaemonStatus | null;
  readonly daemonError?: string;
  /** Null: dmsetup does not answer, for the reason `kernelError`. */
  readonly kernel: KernelFacts | null;
  readonly kernelError?: string;
  /** Null: the declarations cannot be listed, for the reason `declaredError`. */
  readonly declared: readonly DeclaredMirror[] | null;
  readonly declaredError?: string;
}

/** Never rejects, and ends while daemon, kernel or a device hang. */
export async function gatherFacts(connection: Connection, environment: Environment): Promise<Facts> {
  const daemon = await connection.status().then(
    ({ status }) => ({ status }),
    (error: Error) => ({ status: null, daemonError: error.message }),
  );
  const kernel = await askKernel(environment, daemon.status).then(
    (answer) => ({ kernel: answer }),
    (error: unknown) => ({ kernel: null, kernelError: errorText(error) }),
  );
  const declared = await readDeclaredMirrors(environment).then(
    (answer) => ({ declared: answer }),
    (error: unknown) => ({ declared: null, declaredError: errorText(error) }),
  );
  const status =
    daemon.status && (await withGoneDevices(daemon.status, kernel.kernel?.mirrors ?? [], environment));
  return { program: connection.program, ...daemon, status, ...kernel, ...declared };
}

/**
 * Adds the devices that have disappeared since the daemon's last check. An older daemon does not check at
 * all.
 */
async function withGoneDevices(
  status: DaemonStatus,
  mirrors: readonly MirrorView[],
  { sysfsRoot }: Environment,
): Promise<DaemonStatus> {
  if (!existsSync(`${sysfsRoot}/dev/block`)) return status;
  const logs = status.logs.map(async (log) => {
    const known = log.deviceFaults ?? [];
    const places = mirrors
      .filter(({ uuid }) => uuid === log.uuid && log.state === 'live')
      .flatMap((mirror) => [
        ...mirror.legs.map(({ device }) => ({ role: 'leg', device })),
        ...(mirror.log?.device == null ? [] : [{ role: 'log', device: mirror.log.device }]),
      ])
      .filter(({ device }) => known.every((fault) => fault.device !== device));
    return { ...log, deviceFaults: [...known, ...(await goneDevices(places, sysfsRoot).catch(() => []))] };
  });
  return { ...status, logs: await Promise.all(logs) };
}

async function askKernel(environment: Environment, status: DaemonStatus | null): Promise<KernelFacts> {
  const { dmsetup } = environment;
  const mirrors =
    status === null ? await listMirrors(dmsetup) : await readMirrorViews(environment, status.logs);
  const devices = await listDevices(dmsetup);
  // The daemon reloads a routing device whenever extents become hot. Only a suspend that lasts is trouble.
  const isRouting = ({ name }: DeviceState): boolean => name === innerName(mirrorNameOf(name), 'routes');
  let stuck = devices.filter((device) => isRouting(device) && device.isSuspended).map(({ name }) => name);
  for (let check = 0; check < RECHECKS && stuck.length > 0; check++) {
    await sleep(RECHECK_MS);
    const now = await listDevices(dmsetup);
    stuck = stuck.filter((name) => now.some((device) => device.name === name && device.isSuspended));
  }
  const settled = ({ name }: DeviceState) => ({
    name,
    isSuspended: stuck.includes(name),
    hasLoadedTable: false,
  });
  return { mirrors, devices: devices.map((device) => (isRouting(device) ? settled(device) : device)) };
}

async function listDevices(dmsetup: Dmsetup): Promise<DeviceState[]> {
  const listing = await withKernelTimeout(
    dmsetup(['info', '-c', '--noheadings', '--separator', ' ', '-o', 'attr,name']),
  );
  // "LIsw m": a live table, an inactive table, suspended, writable.
  return [...listing.matchAll(/^[L-]([I-])([s-])[rw] (.+)$/gm)].map(([, loaded, suspended, name = '']) => ({
    name,
    isSuspended: suspended === 's',
    hasLoadedTable: loaded === 'I',
  }));
}

/** Reads tables only. The kernel needs no daemon for that. */
async function listMirrors(dmsetup: Dmsetup): Promise<MirrorView[]> {
  return parseDevices(await withKernelTimeout(allTables(dmsetup))).flatMap(({ name, lines }) =>
    uuidsOf(lines).map((uuid) => ({
      name: mirrorNameOf(name),
      uuid,
      legs: [],
      holdsWrites: true,
      lacksLeg: false,
      log: null,
    })),
  );
}
