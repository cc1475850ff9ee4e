import { formatBytes, SECTOR_BYTES } from '@dmlog/base';
import { RegionBitmap } from '@dmlog/bitmap';
import { alignedBuffer } from '@dmlog/block-device';
import { openDirectDisk } from '@dmlog/block-device/internal';
import { logUuidOf } from '@dmlog/device-mapper/internal';
import { CopyContent, isWitness, LABEL_VERSION, type Label, regionCountOf } from '@dmlog/legs/internal';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { numberOf } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { readLabelOf } from '../labels/disks.js';
import { DAMAGED_LABEL, newerLabel } from '../labels/found-disks.js';

/** `examine`: shows the label of one disk, and what its copy of the log says. */
export async function examineDisk(
  path: string,
  { json }: { readonly json?: boolean },
  { out }: MirrorEnvironment,
): Promise<number> {
  const number = await numberOf(path);
  const reading = await readLabelOf(number);
  if (reading.kind !== 'label') {
    const what = reading.kind === 'newer' ? newerLabel(reading.version) : DAMAGED_LABEL;
    throw new CommandFailure(
      ExitCode.DATA,
      `${path} ${reading.kind === 'none' ? 'has no label of dmlog' : what}`,
    );
  }
  const report = reportOf(reading.label, await contentOn(number, reading.label));
  out(json === true ? `${JSON.stringify(report, null, 2)}\n` : textOf(path, report));
  return ExitCode.OK;
}

async function contentOn(deviceNumber: string, label: Label): Promise<CopyContent | null> {
  if (isWitness(label) || label.epoch === 0) return null;
  const disk = await openDirectDisk(deviceNumber, false);
  const content = await CopyContent.on(disk, label, alignedBuffer).catch(() => null);
  await disk.close();
  content?.recordDirtyAsWritten();
  return content;
}

function reportOf(label: Label, content: CopyContent | null) {
  const clean = new RegionBitmap(regionCountOf(label));
  if (content !== null) clean.load(content.image.subarray(BITMAP_OFFSET));
  const { devices = [], inTable = 0 } = content?.record ?? {};
  const { name, leg, isClustered, epoch, dataOffsetSectors, lengthSectors, regionSectors } = label;
  return {
    version: LABEL_VERSION,
    name,
    uuid: logUuidOf(label.mirror),
    clustered: isClustered,
    role: isWitness(label) ? 'witness' : 'leg',
    id: leg,
    epoch,
    owner: label.owner?.name ?? null,
    cluster: label.cluster ?? null,
    witness: label.witness === null ? 'none' : label.witness === label.witnessDevice ? 'device' : 'file',
    ...{ dataOffsetSectors, lengthSectors, regionSectors },
    writtenRegions: content?.written.count ?? null,
    dirtyRegions: content === null ? null : clean.zeros,
    legs: devices.map(({ identity, name, staleSince }, i) => ({
      id: identity,
      name,
      state: i >= inTable ? 'missing' : staleSince === null ? 'complete' : 'copying',
    })),
  };
}

function textOf(path: string, report: ReturnType<typeof reportOf>): string {
  const { lengthSectors, regionSectors, dataOffsetSectors, writtenRegions, dirtyRegions } = report;
  const size = (sectors: number): string => formatBytes(sectors * SECTOR_BYTES);
  const isLeg = report.role === 'leg';
  const noLog = report.epoch === 0 ? 'none yet' : 'cannot be read';
  const rows = [
    ['mirror', `${report.name} (${report.uuid})${report.clustered ? ', clustered' : ''}`],
    ['size', `${size(lengthSectors)} in regions of ${size(regionSectors)}`],
    [report.role, report.id],
    ['epoch', String(report.epoch)],
    ...(report.clustered
      ? [['cluster', report.cluster ?? 'any']]
      : [['up on', report.owner ?? 'no machine']]),
    ...(isLeg
      ? [
          ['witness', report.witness],
          [
            'log',
            writtenRegions === null ? noLog : `${writtenRegions} regions written, ${dirtyRegions} dirty`,
          ],
          ...report.legs.map(({ id, name, state }) => [
            state,
            id === report.id ? `${name} (this disk)` : name,
          ]),
          [
            'its data',
            `dmsetup create --readonly leg --table '0 ${lengthSectors} linear ${path} ${dataOffsetSectors}'`,
          ],
        ]
      : []),
  ];
  return rows.map(([key = '', value]) => `${key.padEnd(9)} ${value}\n`).join('');
}
