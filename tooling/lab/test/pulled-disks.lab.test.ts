import { afterAll, beforeAll, describe, expect, it, onTestFailed, vi } from 'vitest';
import { disk } from '../src/index.js';
import { lostWrites, type Writer } from './block-writer.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** SCSI disks leave the kernel while they are written, and come back as other devices. Each case builds on the last. */
const lab = useLab({ isSequence: true });

/** Each host has one disk, with a WWID and data of its own. */
const HOSTS = [0, 1];
const SCSI = 'scsi_debug add_host=2 per_host_store=1 vpd_use_hostno=1 dev_size_mb=4 delay=0';
const directoryOf = (host: number): string => `/sys/bus/scsi/devices/${host}:0:0:0`;
const nodeOf = (host: number): string => `/dev/$(ls ${directoryOf(host)}/block)`;
const BOTH = HOSTS.map(nodeOf).join(' ');

describe.each(['disk', 'core'])('a mirror with a %s log', (type) => {
  const disks = { a: disk('4M'), b: disk('1M'), c: disk('1M'), log: disk('1M'), copy: disk('4M') };
  const writers: Writer[] = [];
  let rig: Rig;

  const create = (legs: string) =>
    rig.ctl(`mirror create m --leg ${legs} ${type === 'disk' ? '--log /dev/mapper/log' : ''}`);
  const recover = async () =>
    expect((await rig.ctl('recover m')).stdout).toMatch(
      /unplugged and plugged in again.*all regions are in sync/s,
    );
  const pull = (host: number) => rig.machine.run(`echo 1 >${directoryOf(host)}/delete`);
  const says = (text: string) => expect.poll(() => rig.errors().join(), SLOW).toContain(text);
  const whole = () => vi.waitUntil(() => rig.isWhole(), SLOW);

  async function plug(host: number): Promise<void> {
    await rig.machine.run(`echo 0 0 0 >/sys/class/scsi_host/host${host}/scan`);
    await vi.waitFor(() => rig.machine.run(`test -b ${nodeOf(host)}`), SLOW);
  }

  function write(): Promise<Writer> {
    onTestFailed(() => console.log(rig.singled.process.output().slice(-6000)));
    return rig.write(writers);
  }

  async function check(writer: Writer, legs = BOTH): Promise<void> {
    await writer.more(20);
    await writer.end();
    await whole();
    expect(lostWrites(await rig.readBack(), writers)).toEqual([]);
    const sums = await rig.machine.run(`for leg in ${legs}; do dd if=$leg bs=1M iflag=direct | cksum; done`);
    expect(sums.stdout).toMatch(/^(\d+ 4194304\n)\1$/);
  }

  beforeAll(async () => {
    rig = await Rig.boot(lab(), disks, ['log'], { modules: ['dm-delay', 'sd_mod', SCSI] });
    for (const host of HOSTS) await plug(host);
    await create(BOTH);
    await whole();
  });
  afterAll(() => rig?.machine.powerCut());

  it('goes on without a pulled disk, and takes it back', async () => {
    const writer = await write();
    await pull(0);
    await says('goes on with');
    await writer.more(20);
    await plug(0);
    await check(writer);
  });

  it('is recovered after both disks were pulled, which fails a write', async () => {
    await (await write()).end();
    // The daemon must not drop one disk before the other is gone.
    rig.singled.process.kill('SIGSTOP');
    for (const host of HOSTS) await pull(host);
    rig.singled.process.kill('SIGCONT');
    await expect(
      rig.machine.run('dd if=/dev/zero of=/dev/mapper/m bs=4k count=1 oflag=direct'),
    ).rejects.toThrow('Input/output error');
    await says('writes to m fail');
    for (const host of HOSTS) await plug(host);
    await recover();
    await check(await write());
  });

  it('holds its writes while the source of a copy is pulled, and is recovered', async () => {
    const legs = `${nodeOf(0)} /dev/mapper/a`;
    await rig.machine.run('dmsetup remove --retry m');
    // Reads and flushes pass. The copy waits until the leg is healed.
    const delays = [0, 600_000, 0].map((ms) => `${rig.machine.device('a')} 0 ${ms}`).join(' ');
    await rig.machine.run(`dmsetup create a --uuid LEG-a --table "0 ${rig.sectors} delay ${delays}"`);
    await create(`${legs} --sync sync`);
    await pull(0);
    await rig.heal('a');
    await says('writes to m wait');
    await expect.poll(async () => (await rig.machine.dmStatus('m')).legHealth, SLOW).not.toBe('AA');
    const writing = write();
    await plug(0);
    await recover();
    await check(await writing, legs);
  });
});
