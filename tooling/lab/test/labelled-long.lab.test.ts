import { describeUnless } from '@dmlog/config/describe-unless';
import { expect, it, onTestFailed, vi } from 'vitest';
import { type Disk, disk } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { lostWrites, type Writer } from './block-writer.js';
import { areEqual, LabelledRig } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

/** `DMLOG_LABELLED_ROUNDS=100` plays these, with so many power cuts. */
const ROUNDS = Number(process.env['DMLOG_LABELLED_ROUNDS'] ?? 0);
const STREAM_MIB = 1024;
const WRITTEN = 8 << 20;
const DISK_MS = 4;
const SAMPLES = 501;
/**
 * Five disks without a write cache. dm-delay would round their time up to timer ticks of 10 ms. Their addresses wrap
 * at 32 MiB, so the writes keep away from the label and the log.
 */
const TIMED_DISKS = `scsi_debug add_host=5 per_host_store=1 vpd_use_hostno=1 dev_size_mb=32 virtual_gb=4 opts=0x1000 ndelay=${DISK_MS * 1e6}`;

/**
 * Prints the milliseconds of each write. The mirrors take turns to go first. They stay open, because udev probes a
 * device that a writer closes.
 */
const FIRST_WRITES = `
const { constants, openSync, writeSync } = require('node:fs');
const block = new Uint8Array(new WebAssembly.Memory({ initial: 1 }).buffer, 0, 4096);
const open = (name) => [name, openSync('/dev/mapper/' + name, constants.O_RDWR | constants.O_DIRECT)];
const mirrors = ['m', 'bare'].map(open);
const lines = [];
for (let sample = 0; sample < ${SAMPLES}; sample++)
  for (const [name, descriptor] of mirrors.reverse()) {
    const began = performance.now();
    writeSync(descriptor, block, 0, block.length, sample * 2 ** 23);
    lines.push(name + ' ' + (performance.now() - began));
  }
console.log(lines.join('\\n'));
`;

const UNASKED = ROUNDS > 0 ? null : 'takes minutes, and an idle machine: set DMLOG_LABELLED_ROUNDS';

describeUnless(UNASKED, { optional: true })('a labelled mirror', () => {
  it('of 12 TiB is made in 5 s, and gives a new leg only its data', async () => {
    const [a, b, c] = [disk('12288G'), disk('12288G'), disk('12288G')] as const;
    const rig = await LabelledRig.boot(lab(), { a, b, c });
    const [first, second, third] = ['a', 'b', 'c'].map((name) => rig.machine.device(name));
    const timed = async (what: string, command: string): Promise<number> => {
      const began = performance.now();
      await rig.ctl(command);
      const ms = Math.round(performance.now() - began);
      console.log(`${what}: ${ms} ms`);
      return ms;
    };
    await timed('dmlogctl alone', 'status');
    expect.soft(await timed('create', `create m ${first} ${second}`)).toBeLessThan(5000);
    const write = (how: string) =>
      rig.machine.run(`dd if=/dev/zero of=/dev/mapper/m oflag=direct ${how}`, { timeoutMs: 300_000 });
    await write(`bs=1M count=${STREAM_MIB} seek=12000000`);
    const writtenMib = async (): Promise<number> => {
      const { writtenRegions, regionSectors } = JSON.parse((await rig.ctl(`examine ${first} --json`)).stdout);
      return (writtenRegions * regionSectors) / 2048;
    };
    await expect.poll(() => rig.hotBytes(), SLOW).toBe(0);
    const ofStream = await writtenMib();
    await rig.heatFirstExtent();
    const ofRegion = (await writtenMib()) - ofStream;
    console.log(
      `counted as written: ${ofStream} MiB for ${STREAM_MIB} MiB in a row, ${ofRegion} MiB for a busy region`,
    );
    expect(ofStream - STREAM_MIB).toBeLessThanOrEqual(64);
    expect(ofRegion).toBe(16);
    await timed('leg replace', `leg replace m ${second} ${third}`);
    expect(await writtenMib()).toBe(ofStream + ofRegion);
    expect((await rig.ctl('scrub m --rate max')).stdout).toContain('all legs are equal');
    await rig.machine.powerCut();
  });

  it('costs a first write no more than a log device does', async () => {
    const machine = await lab().boot({ memoryMiB: 1024, modules: ['dm-delay', 'sd_mod', TIMED_DISKS] });
    const rig = new LabelledRig(machine, await startSingled(machine), {});
    await vi.waitFor(() => machine.run('ls /dev/sda /dev/sdb /dev/sdc /dev/sdd /dev/sde'), SLOW);
    await rig.ctl('create m /dev/sda /dev/sdb');
    await rig.ctl(
      'mirror create bare --leg /dev/sdc /dev/sdd --log /dev/sde --sync nosync --direct-reads --direct-writes',
    );
    const { stdout } = await rig.machine.run('node', { input: FIRST_WRITES, timeoutMs: SLOW.timeout });
    const lines = stdout.trim().split('\n');
    const [labelled = 0, bare = 0] = ['m', 'bare'].map((mirror) => {
      const times = lines
        .flatMap((line) => (line.startsWith(`${mirror} `) ? Number(line.split(' ')[1]) : []))
        .sort((a, b) => a - b);
      expect(times.filter((ms) => ms >= 2 * DISK_MS)).toHaveLength(SAMPLES);
      console.log(`${mirror}: least ${times[0]} ms, median ${times[SAMPLES >> 1]} ms`);
      return times[SAMPLES >> 1] as number;
    });
    // A further write in a row would add the time of a disk.
    expect(labelled - bare).toBeLessThan(DISK_MS / 2);
    await rig.machine.powerCut();
  });

  it('loses no write at power cuts, while legs die, return and change their names', {
    timeout: 600_000 * ROUNDS,
  }, async () => {
    const legs: Record<string, Disk> = { a: disk('16M'), b: disk('16M') };
    const others = { system: disk('8M'), copy: disk('8M') };
    const writers: Writer[] = [];
    let rig: LabelledRig;
    onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000)));
    for (let round = 0; round <= ROUNDS; round++) {
      const names = round % 2 === 0 ? ['a', 'b'] : ['b', 'a'];
      const victim = names[(round >> 1) % 2] as string;
      rig = await LabelledRig.boot(lab(), {
        ...Object.fromEntries(names.map((name) => [name, legs[name] as Disk])),
        ...others,
      });
      await rig.wrap(...names);
      await rig.ctl(round === 0 ? 'create m /dev/mapper/a /dev/mapper/b' : 'up m');
      expect(lostWrites(await rig.readBack(), writers), `round ${round}`).toEqual([]);
      await rig.becomes('complete', 'complete');
      expect(areEqual(legs['a'] as Disk, legs['b'] as Disk, WRITTEN), `round ${round}`).toBe(true);
      const writer = await rig.write(writers, WRITTEN);
      // The cut comes in plain writes, in the middle of a drop, after it, or as the leg comes back.
      const stage = round % 5;
      if (stage > 0) await rig.kill(victim);
      if (stage > 1) await writer.more(20);
      if (stage > 2) await rig.heal(victim);
      if (stage > 3)
        await expect
          .poll(async () => (await rig.daemon.status()).logs.at(-1)?.legs?.at(-1)?.state, {
            timeout: 120_000,
            interval: 20,
          })
          .not.toBe('missing');
      await rig.machine.powerCut();
    }
  });
});
