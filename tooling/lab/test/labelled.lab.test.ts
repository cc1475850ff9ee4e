import { readFileSync } from 'node:fs';
import { afterAll, beforeEach, describe, expect, it, onTestFailed } from 'vitest';
import { type Disk, disk } from '../src/index.js';
import { lostWrites, type Writer } from './block-writer.js';
import { areEqual, DATA_AT, FINE_GRAINED, LabelledRig, refusesTablesByHand } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** Each case builds on the last. Every boot gives the disks other names. */
const lab = useLab({ isSequence: true });

const WRITTEN = 4 << 20;
const OLD = Buffer.alloc(1 << 20, 'old data');

describe('a labelled mirror', () => {
  const [a, b, c, clone] = [disk('32M'), disk('32M'), disk('32M'), disk('32M')] as const;
  const [system, copy] = [disk('8M'), disk('4M')];
  const writers: Writer[] = [];
  let rig: LabelledRig;

  async function boot(disks: Record<string, Disk>): Promise<void> {
    await rig?.machine.powerCut();
    rig = await LabelledRig.boot(lab(), { ...disks, system, copy }, FINE_GRAINED);
  }
  const hasAll = async () => expect(lostWrites(await rig.readBack(), writers)).toEqual([]);
  const refusal = async (command: string): Promise<string> => {
    const { code, stderr } = await rig.ctl(command, false);
    expect(code, stderr).not.toBe(0);
    return stderr;
  };

  beforeEach(() => onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000))));
  afterAll(() => rig?.machine.powerCut());

  it('is made of two disks, is ready at once, and shows no file system on a leg', async () => {
    for (let at = 8; at < 32; at++) b.write(at << 20, OLD);
    await boot({ a, b });
    await rig.wrap('a', 'b');
    await rig.machine.run('mkfs.ext4 -q -E nodiscard /dev/mapper/b');
    expect(await refusal('create m /dev/mapper/a /dev/mapper/b')).toContain('holds an ext file system');
    expect((await rig.ctl('create m /dev/mapper/a /dev/mapper/b --force')).stdout).toContain(
      '/dev/mapper/m is ready: 27 MiB',
    );
    const [log] = (await rig.daemon.status()).logs;
    expect(log).toMatchObject({ inSyncCount: 54, regionCount: 54, dirtyCount: 0 });
    const { stdout } = await rig.machine.run(`blkid -p /dev/mapper/m; mkfs.ext4 -q -E nodiscard /dev/mapper/m
      for leg in a b; do blkid -p -o export /dev/mapper/$leg | grep TYPE; done`);
    expect(stdout).toBe('PTTYPE=PMBR\nPTTYPE=PMBR\n');
  });

  it('has no difference where nothing was written, and takes no table from others', async () => {
    await rig.heatFirstExtent();
    await rig.machine.run(`dd if=/dev/urandom of=/dev/mapper/m bs=4096 count=1 seek=5000 oflag=direct
      dd if=/dev/zero of=/dev/mapper/m bs=1M count=4 oflag=direct`);
    expect(areEqual(a, b, 27 << 20)).toBe(false);
    expect((await rig.ctl('scrub m --rate max')).stdout).toContain('all legs are equal');
    await refusesTablesByHand(rig.machine);
    await expect.poll(() => rig.errors().join(), SLOW).toContain('only dmlog loads the tables');
    await rig.ctl('refresh m');
  });

  it('goes on without a dead leg, and takes it back', async () => {
    const writer = await rig.write(writers, WRITTEN);
    await rig.kill('a');
    await rig.becomes('complete', 'missing');
    await writer.more(20);
    await rig.heal('a');
    await rig.becomes('complete', 'complete');
    await writer.more(20);
    await writer.end();
    await hasAll();
    expect(areEqual(a, b, WRITTEN)).toBe(true);
  });

  it('has all data after a power cut', async () => {
    await rig.write(writers, WRITTEN);
    await boot({ b, a });
    await rig.wrap('b', 'a');
    await rig.ctl('up m');
    await rig.ctl('wait m');
    await hasAll();
    expect(areEqual(a, b, WRITTEN)).toBe(true);
  });

  it('does not start with the stale leg, and starts with the good one alone', async () => {
    const writer = await rig.write(writers, WRITTEN);
    clone.write(0, a.read());
    await rig.kill('b');
    await rig.becomes('complete', 'missing');
    await writer.more(20);
    await boot({ c, b, a, clone });
    await rig.wrap('c', 'b', 'a', 'clone');
    await Promise.all([rig.kill('a'), rig.kill('clone')]);
    expect(await refusal('up m --wait 0')).toMatch(
      /\/dev\/mapper\/b lacks data that only the leg that was a has/,
    );
    await Promise.all([rig.kill('b'), rig.heal('a')]);
    expect((await rig.ctl('up m')).stderr).toContain('starts without b');
    await hasAll();
  });

  it('gives a new leg only what was written, and names a leg that was replaced', async () => {
    c.write(DATA_AT + (22 << 20), OLD);
    const writer = await rig.write(writers, WRITTEN);
    await rig.ctl('leg replace m b /dev/mapper/c');
    await writer.end();
    await rig.becomes('complete', 'complete');
    expect(areEqual(a, c, WRITTEN)).toBe(true);
    expect(c.read(DATA_AT + (22 << 20), OLD.length).equals(OLD)).toBe(true);
    await rig.ctl('down m');
    await Promise.all([rig.heal('b'), rig.heal('clone')]);
    const before = [b.read(), clone.read()];
    const { stderr } = await rig.ctl('up m');
    expect(stderr).toContain('/dev/mapper/b is left alone: it is a leg that was removed or replaced');
    expect(stderr).toContain('/dev/mapper/clone is left alone: it is an old copy of a leg');
    await hasAll();
    expect([b.read().equals(before[0] as Buffer), clone.read().equals(before[1] as Buffer)]).toEqual([
      true,
      true,
    ]);
  });

  it('is imported by another machine, where a lone leg has no witness', async () => {
    await Promise.all([rig.kill('b'), rig.kill('clone')]);
    await rig.machine.run(`dmsetup remove m; while dmsetup info m-dmlog-writes; do sleep 0.1; done
      rm -r /etc/dmlog/mirrors.d; echo another >/etc/machine-id`);
    expect(await refusal('import m')).toMatch(/the machine \S+ has m up/);
    await rig.kill('c');
    expect(await refusal('import m --force')).toContain('no witness shows whether');
    await rig.ctl('up m --wait 0 --force');
    await hasAll();
  });

  it('does not merge legs that both went on alone', async () => {
    await rig.ctl('down m');
    await Promise.all([rig.kill('a'), rig.heal('c')]);
    await rig.ctl('up m --wait 0 --force');
    await rig.machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=1M count=1 oflag=direct');
    await rig.ctl('down m');
    await rig.heal('a');
    expect(await refusal('up m')).toContain('were used separately');
    await rig.ctl('up m --from /dev/mapper/a');
    await rig.becomes('complete', 'complete');
    await hasAll();
    expect(areEqual(a, c, WRITTEN)).toBe(true);
  });

  it('is read from one leg with dmsetup alone, as the page of the format says', async () => {
    const page = readFileSync(new URL('../../../docs/reference/label-format.md', import.meta.url), 'utf8');
    const [, recipe] = /^disk=\/dev\/sdb\n([^`]+)/m.exec(page) ?? [];
    const content = async (name: string) =>
      (await rig.machine.run(`set -e; cd /dev/mapper; blockdev --getsz ${name}; head -c 4M ${name} | cksum`))
        .stdout;
    const mirrored = await content('m');
    await rig.ctl('down m');
    await rig.machine.run(`set -e; disk=/dev/mapper/c; ${recipe}`);
    expect(await content('leg')).toBe(mirrored);
    await rig.machine.dmRemove('leg');
    await rig.ctl('up m');
  });

  it('is examined, and destroyed', async () => {
    expect(JSON.parse((await rig.ctl('examine /dev/mapper/c --json')).stdout)).toMatchObject({
      name: 'm',
      dataOffsetSectors: DATA_AT / 512,
      legs: [{ state: 'complete' }, { state: 'complete' }],
    });
    expect(await refusal('destroy m')).toContain('--yes');
    await rig.ctl('destroy m --yes');
    const left = await rig.machine.run(
      'blkid -p /dev/mapper/a; ls /etc/dmlog/mirrors.d; dmsetup ls | grep ^m; true',
    );
    expect(left.stdout).toBe('');
  });

  it('comes of a bare mirror that is written meanwhile, outlives its daemon, and takes a spare', async () => {
    await Promise.all([rig.heal('b'), rig.heal('clone')]);
    const [first, second] = ['/dev/mapper/clone', '/dev/mapper/b'];
    await rig.ctl(`mirror create m --leg ${first} ${second} --size 4M --direct-reads --force --save`);
    writers.length = 0;
    await rig.machine.run('dd if=/dev/zero of=/dev/mapper/m bs=1M count=4 oflag=direct');
    const writer = await rig.write(writers, WRITTEN);
    await rig.ctl('convert m /dev/mapper/a /dev/mapper/c');
    await rig.restartDaemon();
    await writer.more(20);
    await rig.machine.run(`dd if=/dev/zero of=${second} bs=1M count=1 oflag=direct
      printf 'spares = ["${second}"]\\nspareAfterSeconds = 0\\n' >>/etc/dmlog/mirrors.d/m.toml`);
    await rig.kill('a');
    await rig.becomes('complete', 'missing');
    await rig.ctl('monitor --once');
    await rig.becomes('complete', 'complete');
    await writer.end();
    await hasAll();
    expect(areEqual(c, b, WRITTEN)).toBe(true);
  });

  it('names twins and a damaged label, writes none of them, and is not made of two paths to one disk', async () => {
    await rig.ctl('down m');
    clone.write(0, b.read());
    for (const slot of [12_288, 49_152]) a.write(slot + 100, Buffer.from('damage'));
    await rig.heal('a');
    const before = [a, b, clone].map((one) => one.read());
    const { stderr } = await rig.ctl('up m --wait 0');
    expect(stderr).toContain('/dev/mapper/a has a damaged label');
    expect(stderr).toContain(
      '/dev/mapper/b is left alone: it is a clone of /dev/mapper/clone, or another path to it',
    );
    await expect.poll(() => rig.errors().join(), SLOW).toContain('DISKS b and clone ARE LEFT ALONE');
    await hasAll();
    expect([a, b, clone].map((one, i) => one.read().equals(before[i] as Buffer))).toEqual([true, true, true]);
    await rig.machine.run('dmsetup table a | dmsetup create path');
    expect(await refusal('create other /dev/mapper/a /dev/mapper/path --force')).toContain(
      'two paths to one disk',
    );
  });
});
