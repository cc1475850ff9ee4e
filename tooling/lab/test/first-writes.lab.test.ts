import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { disk } from '../src/index.js';
import { DATA_AT, LabelledRig } from './labelled-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const MIB = 1 << 20;
const disks = { a: disk('100G'), b: disk('100G'), c: disk('100G'), d: disk('100G') };
let rig: LabelledRig;

const create = (mirror: string, ...legs: string[]) =>
  rig.ctl(`create ${mirror} ${legs.map((name) => rig.machine.device(name)).join(' ')}`);

/** Writes a page in the region that begins at this byte of the disks, but not its first. */
async function scrubAfterWrite(mirror: string, position: number): Promise<string> {
  const page = (position - DATA_AT) / 4096 + 8;
  await rig.machine.run(
    `dd if=/dev/urandom of=/dev/mapper/${mirror} bs=4k count=1 seek=${page} oflag=direct`,
  );
  return (await rig.ctl(`scrub ${mirror} --rate max`)).stdout;
}

beforeAll(async () => {
  rig = await LabelledRig.boot(lab(), disks);
});
afterAll(() => rig?.machine.powerCut());

describe('scrub meets no leftovers', () => {
  it('of an empty file system whose start was zeroed', async () => {
    const backupAt = 128 * MIB;
    await rig.machine.run(`mkfs.ext4 -q -b 4096 -O ^has_journal ${rig.machine.device('a')} 1G`);
    disks.a.write(0, Buffer.alloc(100 * MIB));
    expect(disks.a.read(backupAt + 56, 2).readUInt16LE()).toBe(0xef53);
    await create('m', 'a', 'b');
    expect(await scrubAfterWrite('m', backupAt)).toBe('m: all legs are equal\n');
  });

  it('that no sample finds, with assumeUsedDisks', async () => {
    const [written, unwritten] = [200 * MIB, 300 * MIB];
    for (const at of [written, unwritten]) disks.c.write(at, Buffer.from('old'));
    await rig.machine.run('mkdir -p /etc/dmlog; echo "assumeUsedDisks = true" >/etc/dmlog/singled.toml');
    await rig.restartDaemon();
    await create('n', 'c', 'd');
    expect(await scrubAfterWrite('n', written)).toBe('n: all legs are equal\n');
    expect(disks.c.read(unwritten, 3).toString()).toBe('old');
  });
});
