import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describeUnless } from '@dmlog/config/describe-unless';
import { type ImageRecord, readImageRecord, writeHeader, writeImageRecord } from '@dmlog/log';
import { probeDevice, readFindings } from '@dmlog/mirrors/internal';
import { expect, it, onTestFinished } from 'vitest';
import { openDevice } from '../../../packages/mirrors/src/devices/image-source.js';
import { addFindings } from '../../../packages/mirrors/src/devices/log-findings.js';
import { writeRecord } from '../../../packages/mirrors/src/devices/log-head.js';
import { detachedReader } from '../../../packages/mirrors/src/this-machine.js';
import { scratch } from './helpers/daemon.js';

function loopObstacle(): string | null {
  if (process.getuid?.() !== 0) return 'only root can use loop devices';
  const { status, stderr } = spawnSync('losetup', ['--find'], { encoding: 'utf8' });
  return status === 0 ? null : `loop devices cannot be used here: ${stderr ?? 'there is no losetup'}`;
}

const leg = (byte: string) => ({
  identity: byte.repeat(32),
  deviceNumber: null,
  sequence: null,
  offsetSectors: 0,
  name: `disk-${byte}`,
  staleSince: null,
  isNew: false,
});
const RECORD: Omit<ImageRecord, 'legs'> = {
  targetSectors: 16_384,
  regionSizeSectors: 1024,
  regionCount: 16,
  madeByNosync: false,
  devices: [leg('a'), leg('b')],
  inTable: 2,
  boot: null,
};

describeUnless(loopObstacle())('what a log says of its mirror', () => {
  it('is changed on a real device, and nothing else of the log', async () => {
    const file = join(scratch(), 'log');
    const image = new Uint8Array(65_536).fill(0x5a);
    image.fill(0, 0, 1024);
    writeHeader(image, 16);
    writeImageRecord(image, RECORD);
    writeFileSync(file, image);
    const device = execFileSync('losetup', ['--find', '--show', file], { encoding: 'utf8' }).trim();
    onTestFinished(() => void execFileSync('losetup', ['--detach', device]));
    const { content, number } = await probeDevice(device, {});
    const found = typeof content === 'object' ? content.record : null;
    expect(found).toMatchObject(RECORD);
    const devices = [leg('a'), { ...leg('b'), staleSince: 1000 }];
    await writeRecord(number, { ...(found as ImageRecord), devices });
    const after = new Uint8Array(readFileSync(file));
    expect(readImageRecord(after)).toMatchObject({ ...RECORD, devices });
    expect(Buffer.compare(after.subarray(512), image.subarray(512))).toBe(0);
    expect(Buffer.compare(after.subarray(0, 16), image.subarray(0, 16))).toBe(0);
  });

  it('takes findings behind the image on a device with sectors of 4,096 bytes', async () => {
    const file = join(scratch(), 'log');
    const image = Buffer.alloc(8192, 0x5a);
    writeHeader(image, 16);
    writeFileSync(file, image);
    const args = ['--find', '--show', '--sector-size', '4096', file];
    const device = execFileSync('losetup', args, { encoding: 'utf8' }).trim();
    onTestFinished(() => void execFileSync('losetup', ['--detach', device]));
    const { number } = await probeDevice(device, {});
    const log = await openDevice(number, { writable: true });
    await addFindings(log, ['b was in use']).finally(() => log.close());
    expect(await readFindings(await detachedReader(number))).toMatchObject([{ findings: ['b was in use'] }]);
    expect(Buffer.compare(readFileSync(file).subarray(0, 4096), image.subarray(0, 4096))).toBe(0);
  });
});
