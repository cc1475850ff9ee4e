import { closeSync, fsyncSync, openSync, realpathSync, writeSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { namesIn, textIn } from '@dmlog/base';
import { cloneBitmap, type RegionBitmap } from '@dmlog/bitmap';
import { deviceNumberOf } from '@dmlog/block-device';
import { holderNamesOf } from '@dmlog/block-device/internal';
import { mirrorNameOf } from '@dmlog/device-mapper/internal';
import { imageBytes } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { CommandFailure, ExitCode } from '@dmlog/mirrors';
import {
  type ImageSource,
  openSource,
  RUNS_SHOWN,
  readSkippingBadBlocks,
  runsOf,
  runsText,
  shellQuote,
} from '@dmlog/mirrors/internal';
import {
  judge,
  parseRuns,
  planRepair,
  type Repair,
  type RepairRequest,
  WRITE_BYTES_MAX,
} from '../images/repair-plan.js';
import type { Environment } from '../shell/environment.js';

export interface RepairFlags {
  readonly tentative?: boolean;
  readonly write?: boolean;
  readonly regions?: number;
  readonly dirty?: readonly string[];
  readonly allDirty?: boolean;
  readonly backup?: string;
  readonly json?: boolean;
}

/**
 * Shows the changes that a daemon needs to accept the image at `path`. `--write` makes them, and saves the
 * old bytes in a file. No region ever becomes clean: doubtful regions become dirty, and the kernel copies
 * them from the first leg.
 */
export async function repair(path: string, flags: RepairFlags, environment: Environment): Promise<number> {
  const request: RepairRequest = {
    regions: flags.regions,
    dirty: (flags.dirty ?? []).flatMap(parseRuns),
    allDirty: flags.allDirty === true,
  };
  const source = await openSource(path, { writable: flags.write === true });
  try {
    if (flags.write === true) await refuseInUse(path, source, environment);
    const { before, plan } = await probe(path, source, request);
    environment.out(
      flags.json === true
        ? `${JSON.stringify(asJson(path, plan), null, 2)}\n`
        : `${describe(path, plan).join('\n')}\n`,
    );
    if (plan.changes.length === 0) return ExitCode.OK;
    if (flags.write !== true) {
      if (flags.json !== true)
        environment.out('nothing was written: --write makes these changes, and saves the old bytes first\n');
      return ExitCode.FOUND;
    }
    const backup = resolve(flags.backup ?? backupName(path));
    writeBackup(backup, before);
    await applyRepair(path, source, plan);
    environment.out(
      `written; to undo it: dd if=${shellQuote(backup)} of=${shellQuote(path)} conv=notrunc,fsync\n`,
    );
    return ExitCode.OK;
  } finally {
    await source.close();
  }
}

/** A daemon writes its own bits over whatever is there, and a file below a loop device has another cache. */
async function refuseInUse(path: string, { held }: ImageSource, { sysfsRoot }: Environment): Promise<void> {
  const found = await stat(path);
  if (held) {
    const names = await holderNamesOf(deviceNumberOf(found.rdev)).catch(() => []);
    throw new CommandFailure(
      ExitCode.SYSTEM,
      `${path} is in use by ${names.map(mirrorNameOf).join(', ') || 'a mirror'}, whose log is in the daemon's or the kernel's memory: what is written here would be overwritten. Take the mirror down first (dmsetup remove)`,
    );
  }
  if (!found.isFile()) return;
  const file = realpathSync(path);
  for (const name of namesIn(`${sysfsRoot}/block`).filter((device) => device.startsWith('loop'))) {
    if (textIn(`${sysfsRoot}/block/${name}/loop/backing_file`) !== file) continue;
    throw new CommandFailure(
      ExitCode.SYSTEM,
      `${path} is attached to /dev/${name}: repair that, or detach it first (losetup -d /dev/${name})`,
    );
  }
}

async function probe(
  path: string,
  source: ImageSource,
  request: RepairRequest,
): Promise<{ before: Uint8Array; plan: Repair }> {
  const { blockBytes } = source;
  const unreadable = new Set<number>();
  const head = await readSkippingBadBlocks(
    source,
    0,
    Math.ceil(BITMAP_OFFSET / blockBytes) * blockBytes,
    unreadable,
  );
  const judgement = judge(path, unreadable.has(0) ? null : head, source, request);
  for (const [, to] of request.dirty) {
    if (to < judgement.regionCount) continue;
    throw new CommandFailure(
      ExitCode.USAGE,
      `--dirty: there is no region ${to}: ${path} has regions 0 to ${judgement.regionCount - 1}`,
    );
  }
  const length = imageBytes(judgement.regionCount, blockBytes);
  const before = new Uint8Array(length);
  for (let at = 0; at < length; at += WRITE_BYTES_MAX) {
    const part = Math.min(WRITE_BYTES_MAX, length - at);
    before.set(await readSkippingBadBlocks(source, at, part, unreadable), at);
  }
  return { before, plan: planRepair(before, blockBytes, judgement, unreadable, request) };
}

/** The header last: a power cut never leaves a count that vouches for bits that are not there yet. */
async function applyRepair(path: string, source: ImageSource, { bytes, changes }: Repair): Promise<void> {
  for (const { offset, length } of [...changes].reverse())
    await source.write(bytes.subarray(offset, offset + length), offset);
  for (const { offset, length } of changes) {
    const found = await source.read(length, offset);
    if (Buffer.compare(found, bytes.subarray(offset, offset + length)) === 0) continue;
    throw new CommandFailure(
      ExitCode.SYSTEM,
      `${path} does not keep what was written at byte ${offset}: use another log device, and have everything copied ("sync" after the region size)`,
    );
  }
}

/** The backup goes into the current directory, because the image's directory may be on the mirror. */
function backupName(path: string): string {
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, '');
  return `${basename(path)}.${time}.before-repair`;
}

function writeBackup(file: string, bytes: Uint8Array): void {
  const fd = openSync(file, 'wx', 0o600);
  for (let done = 0; done < bytes.byteLength; ) done += writeSync(fd, bytes, done);
  fsyncSync(fd);
  closeSync(fd);
  const directory = openSync(dirname(file), 'r');
  fsyncSync(directory);
  closeSync(directory);
}

function newlyDirty({ cleanBefore, cleanAfter }: Repair): RegionBitmap {
  const lost = cloneBitmap(cleanBefore);
  lost.andNot(cleanAfter);
  return lost;
}

function describe(path: string, plan: Repair): string[] {
  const lost = newlyDirty(plan);
  const { findings, regionCount, changes, cleanAfter } = plan;
  if (changes.length === 0) return [`${path}: a log of ${regionCount} regions, nothing to repair`];
  const shown = changes.slice(0, RUNS_SHOWN).map(({ offset, length }) => `${length} bytes at byte ${offset}`);
  return [
    ...findings.map((finding) => `${path}: ${finding}`),
    `header      version 2, ${regionCount} regions`,
    `dirty       ${cleanAfter.zeros}, of which ${lost.count} were clean${runsText(lost, true)}`,
    `to write    ${shown.join(', ')}${changes.length > RUNS_SHOWN ? ', …' : ''}`,
  ];
}

function asJson(path: string, plan: Repair): object {
  const lost = newlyDirty(plan);
  return {
    path,
    findings: plan.findings,
    regionCount: plan.regionCount,
    dirtyCount: plan.cleanAfter.zeros,
    newlyDirtyCount: lost.count,
    newlyDirtyRuns: runsOf(lost, true, RUNS_SHOWN),
    changes: plan.changes,
  };
}
