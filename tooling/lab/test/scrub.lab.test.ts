import { expect, it } from 'vitest';
import { disk, regionsThatDiffer } from '../src/index.js';
import { programPath } from '../src/programs.js';
import { startSingled } from '../src/singled.js';
import { useLab } from './support.js';

/** `dmlogctl scrub` on a mirror whose file system is written meanwhile. */
const lab = useLab();
const DMLOGCTL = programPath('dmlogctl');
const REGION_BYTES = 512 * 1024;
const REGIONS = 32;
/** The file system ends before these: only a scrub and a copy come there. */
const ROTTEN = [30, 31];

it('takes no write for a difference, finds what a disk changed by itself, and copies it from the leg that is named', async () => {
  const disks = { leg0: disk('16M'), leg1: disk('16M'), log: disk('64K') };
  disks.leg0.randomize(1);
  const machine = await lab().boot({ disks });
  const singled = await startSingled(machine);
  const [leg0, leg1, log] = [machine.device('leg0'), machine.device('leg1'), machine.device('log')];
  const ctl = (command: string) => machine.run(`node ${DMLOGCTL} ${command}`, { check: false });
  await ctl(`mirror create m --leg ${leg0} ${leg1} --log ${log} --region-size 512K`);
  await machine.waitInSync('m');
  await machine.run(`mkfs.ext4 -q -b 4096 /dev/mapper/m ${((REGIONS - ROTTEN.length) * REGION_BYTES) / 4096}
    mkdir -p /mnt/m && mount /dev/mapper/m /mnt/m`);
  const writer = await machine.start(
    "sh -c 'while :; do dd if=/dev/urandom of=/mnt/m/$((n = n % 8 + 1)) bs=64k count=8 conv=fsync status=none; done'",
  );
  expect(await ctl('scrub m --rate max')).toMatchObject({ code: 0, stdout: 'm: all legs are equal\n' });

  for (const region of ROTTEN) disks.leg0.write(region * REGION_BYTES + 5000, Buffer.from('rotten'));
  const found = await ctl('scrub m --rate max --json');
  expect(found.code).toBe(1);
  expect(JSON.parse(found.stdout)).toMatchObject({
    mirrors: [{ name: 'm', complete: true, differentCount: 2, different: [ROTTEN], undecidedCount: 0 }],
  });
  // From the second leg, though the kernel copies from the first.
  const repaired = await ctl(`scrub m --rate max --repair ${leg1}`);
  expect(repaired).toMatchObject({ code: 0, stdout: expect.stringContaining(': the legs are equal now') });
  expect(await ctl('scrub m --rate max')).toMatchObject({ code: 0 });
  expect(await ctl(`scrub m --repair ${log}`)).toMatchObject({ code: 64 });

  writer.kill('SIGKILL', { group: true });
  await writer.exited;
  await machine.run('umount /mnt/m && fsck.ext4 -fn /dev/mapper/m');
  await machine.dmRemove('m');
  await singled.stop();
  await machine.halt();
  expect(regionsThatDiffer(disks.leg0, disks.leg1, REGION_BYTES, REGIONS)).toEqual([]);
  expect(disks.leg0.read().includes('rotten')).toBe(false);
});
