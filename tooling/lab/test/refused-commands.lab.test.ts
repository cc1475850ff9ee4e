import type { DaemonStatus } from '@dmlog/control';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { disk, type Machine } from '../src/index.js';
import { programPath } from '../src/programs.js';
import { type Daemon, startSingled } from '../src/singled.js';
import { DMLOGCTL, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** Commands that would lose data or tell a falsehood. All cases share one boot, each with disks of its own. */
const lab = useLab();
const PROGRAM = programPath('dmlogctl');
let machine: Machine;
let singled: Daemon;

/** `disk NAME MIB [SECTOR_BYTES]` makes $M/NAME, which has an id. `swap NAME` puts a blank disk behind it. */
const PRELUDE = `set -e; M=/dev/mapper
ctl() { ${DMLOGCTL} "$@"; }
loop() { file=$(mktemp); truncate -s $1M $file; losetup -f --show --sector-size \${2:-512} $file; }
disk() { dmsetup create $1 --uuid DISK-$1 --table "0 $(($2 * 2048)) linear $(loop $2 $3) 0"; }
swap() { dmsetup load $1 --table "0 8192 linear $(loop 4) 0"; dmsetup resume $1; }
`;
const sh = (script: string) => machine.run(PRELUDE + script, { timeoutMs: 400_000 });
const ctl = (command: string) =>
  machine.run(`${PRELUDE}ctl ${command}`, { check: false, timeoutMs: 400_000 });
const refuses = async (command: string, code: number, message: RegExp) =>
  expect(await ctl(command)).toMatchObject({ code, stderr: expect.stringMatching(message) });

/** Takes a mirror down once its log calls no leg stale. */
async function downWhenWhole(name: string): Promise<void> {
  await sh(`ctl wait ${name}`);
  await vi.waitUntil(async () => {
    const log = ((await singled.status()) as DaemonStatus).logs.find(({ dmName }) => dmName === name);
    return (log?.legs ?? []).every(({ state }) => state === 'complete');
  }, SLOW);
  await sh(`ctl down ${name}`);
}

/** A declared mirror of `<name>a` and `<name>b`, in sync and down. `fill` writes the first leg. */
async function mirror(name: string, fill: string, log = `--log $M/${name}l`): Promise<void> {
  await sh(`disk ${name}a 4; disk ${name}b 4; disk ${name}l 1; ${fill} $M/${name}a
    ctl mirror create ${name} --leg $M/${name}a $M/${name}b ${log} --save
    echo 'waitSeconds = 0' >>/etc/dmlog/mirrors.d/${name}.toml`);
  await downWhenWhole(name);
}
const EXT4 = 'mkfs.ext4 -q';
/** Random bytes in the first block can pass for a superblock. */
const RAW = '{ yes | head -c 4K; head -c 4092K /dev/urandom; } >';
const equal = (one: string, other: string) => `blockdev --flushbufs ${one} ${other}; cmp ${one} ${other}`;

beforeAll(async () => {
  const disks = { a: disk('4M'), b: disk('4M'), c: disk('4M'), log: disk('1M') };
  machine = await lab().boot({ disks, modules: ['loop'], memoryMiB: 512 });
  singled = await startSingled(machine);
});
afterAll(() => machine.powerCut());

describe('a mirror on disks without ids', () => {
  const node = (name: string) => machine.device(name);
  const FILE = '/etc/dmlog/mirrors.d/m.toml';

  beforeAll(() =>
    sh(`ctl mirror create m --leg ${node('a')} ${node('b')} --log ${node('log')} --save; ctl wait m
      cp ${FILE} /run/before.toml`),
  );

  it('is not called down by a user who may not ask, or without dmsetup', async () => {
    const user = await machine.run(`setpriv --bounding-set -sys_admin ${DMLOGCTL} down m`, { check: false });
    expect(user).toMatchObject({
      code: 77,
      stdout: '',
      stderr: expect.stringContaining('Permission denied'),
    });
    const hidden = await machine.run(
      `node=$(command -v node); unshare -m sh -c "mount -t tmpfs none /usr/sbin; PATH=/nonexistent $node ${PROGRAM} down m"`,
      { check: false },
    );
    expect(hidden).toMatchObject({
      code: 71,
      stdout: '',
      stderr: expect.stringContaining('install dmsetup'),
    });
  });

  it('has its declaration changed when it is named by a path', async () => {
    await sh(`ctl leg replace /dev/dm-$(dmsetup info -c --noheadings -o minor m) ${node('a')} ${node('c')}
      grep -q ${node('c')} ${FILE}`);
  });

  it('is reported by doctor if the declaration is outdated, and never begins with the retired disk', async () => {
    await sh(`cp /run/before.toml ${FILE}; head -c 1M /dev/urandom >/run/data
      dd if=/run/data of=$M/m bs=1M seek=2 oflag=direct conv=fsync`);
    expect((await ctl('doctor')).stdout).toContain(
      `m is not as declared: its leg ${node('c')} is not declared`,
    );
    await downWhenWhole('m');
    const { stderr } = await sh('ctl up m --wait 0; ctl wait m');
    expect(stderr).toContain(`${node('a')} is not the disk that m had before`);
    await sh('cmp -n 1M -i 0:2M /run/data $M/m');
  });

  it('is removed though another program has it open for a moment', async () => {
    // The reader leaves when the first attempt has failed.
    const { stdout } = await sh(`mkdir /run/bin; mkfifo /run/said
      printf '#!/bin/sh\\n[ $1 = remove ] && exec %s "$@" 2>/run/said; exec %s "$@"\\n' $(command -v dmsetup) $(command -v dmsetup) >/run/bin/dmsetup
      chmod +x /run/bin/dmsetup
      exec 7<$M/m; (exec </run/said; read -r line; exec 7<&-; echo "$line"; cat) & exec 7<&-
      PATH=/run/bin:$PATH ctl down m; wait; ! dmsetup info m; rm ${FILE}`);
    expect(stdout).toContain('Device or resource busy');
  });
});

describe('an unfit disk', () => {
  beforeAll(() =>
    sh(`disk ua 4; disk ub 4; disk ul 1; disk short 3; disk large 4 4096; disk locked 4; disk minix 4
      blockdev --setro $M/locked; mkfs.ext4 -q -b 1024 $M/ua; mkfs.minix $M/minix`),
  );

  it.each([
    ['$M/ua $M/short --force', /ext file system of 4194304 bytes.*only 3145728, the size of .*short/],
    ['$M/minix $M/short', /minix file system that may fill all.*--size 6144s/],
    ['$M/ua $M/large --force', /large has logical sectors of 4096 bytes/],
    ['$M/ua $M/locked --force', /locked is write-protected/],
    ['$M/ua $M/ub --log $M/locked', /locked is write-protected/],
    ['$M/ua $M/minix', /holds a minix file system/],
  ])('is refused by mirror create: %s', (legs, message) =>
    refuses(`mirror create u --leg ${legs}`, 64, message),
  );

  it('is not taken for empty while blkid is missing', async () => {
    const script = `node=$(command -v node); unshare -m sh -c "mount -t tmpfs none /usr/sbin
      PATH=/nonexistent $node ${PROGRAM} mirror create u --leg /dev/mapper/ua /dev/mapper/ub --dry-run"`;
    expect(await machine.run(script, { check: false })).toMatchObject({
      code: 64,
      stderr: expect.stringContaining('blkid is missing'),
    });
  });

  it('does not become a leg of a live mirror, and is found among the spares', async () => {
    await sh(`ctl mirror create u --leg $M/ua $M/ub --log $M/ul --save; ctl wait u
      echo 'spares = ["/dev/mapper/large"]' >>/etc/dmlog/mirrors.d/u.toml`);
    await refuses(
      'leg replace u $M/ub $M/large --force',
      64,
      /logical sectors of 4096 bytes, but u uses 512/,
    );
    await refuses('leg add u $M/locked --force', 64, /write-protected/);
    expect((await ctl('doctor')).stdout).toMatch(
      /a spare of u would be refused: .*large has logical sectors/,
    );
  });

  it('is left out at a start if it has become write-protected', async () => {
    await downWhenWhole('u');
    const { stderr } = await sh('blockdev --setro $M/ua; ctl up u; [ $(blockdev --getro $M/u) = 0 ]');
    expect(stderr).toMatch(/ua is write-protected.*u starts without \/dev\/mapper\/ua/s);
  });
});

describe('a start that finds a leg mounted', () => {
  const writeBare = (leg: string, file: string) =>
    sh(`mkdir -p /mnt/${leg}; mount $M/${leg} /mnt/${leg}; echo bare >/mnt/${leg}/${file}`);
  const filesOf = async (name: string) =>
    (
      await sh(
        `ctl wait ${name} >&2; ${equal(`$M/${name}a`, `$M/${name}b`)}; mount -o ro $M/${name} /mnt; ls /mnt; umount /mnt`,
      )
    ).stdout;

  it('has that leg copied to the others at the next start', async () => {
    await mirror('x', EXT4);
    await writeBare('xb', 'one');
    await refuses('up x', 71, /xb is in use.*xb is then copied in full/);
    await sh('umount /mnt/xb; ctl verify $M/xl; ctl up x');
    expect(await filesOf('x')).toContain('one');
  });

  it('asks for a choice if a second leg was in use, too', async () => {
    await downWhenWhole('x');
    await writeBare('xa', 'two');
    await refuses('mirror create x --leg $M/xa $M/xb --log $M/xl', 71, /xa is then copied in full/);
    await sh('umount /mnt/xa; dmsetup create holder --table "0 8192 linear $M/xb 0"');
    await refuses('up x', 71, /xb is in use by holder.*cannot know which leg is right/);
    await sh('dmsetup remove holder');
    await refuses('up x --force', 75, /xb was in use by holder.*up x --from <leg>/);
    // The log device alone refuses, as on another machine.
    await sh('rm /etc/dmlog/mirrors.d/x.bare-legs');
    await refuses('up x', 75, /none has all data.*up x --from <leg>/);
    await sh('ctl up x --from $M/xa');
    expect(await filesOf('x')).toContain('two');
  });

  it('asks for a choice if the log is in memory', async () => {
    await mirror('y', EXT4, '');
    await writeBare('yb', 'one');
    await refuses('up y', 71, /cannot know which leg is right/);
    await sh('umount /mnt/yb');
    await refuses('up y', 75, /yb was in use as a mounted file system/);
    await sh('ctl up y --from $M/yb; [ ! -e /etc/dmlog/mirrors.d/y.bare-legs ]');
    expect(await filesOf('y')).toContain('one');
  });
});

it('a damaged record of legs stops each start until a leg is chosen', async () => {
  await mirror('r', RAW);
  await sh(
    `echo newer | dd of=$M/rb bs=1M seek=2 conv=fsync; printf X | dd of=$M/rl bs=1 seek=490 conv=fsync`,
  );
  await refuses('up r --force', 75, /record of legs on the log device is damaged.*up r --from <leg>/);
  // The daemon removes a table that is made by hand, which may make dmsetup fail.
  await sh(
    'dmsetup create r --table "0 8192 mirror userspace 4 R disk $M/rl 1024 2 $M/ra 0 $M/rb 0" || true',
  );
  await vi.waitUntil(async () => !/^r\s/m.test((await sh('dmsetup ls')).stdout), SLOW);
  await sh('ctl up r --from $M/rb; ctl wait r; ctl verify $M/rl');
  await sh(`${equal('$M/ra', '$M/rb')}; dd if=$M/ra bs=1M skip=2 | head -c 5 | grep -q newer`);
});

describe('another disk with the id of a leg', () => {
  it('is not overwritten if it has data, and is no source if it is blank', async () => {
    await mirror('i', RAW);
    await sh(`cp $M/ib /run/i; swap ia; ${RAW} $M/ia`);
    await refuses('up i --force', 64, /holds data that the first leg does not have/);
    const { stderr } = await sh('swap ia; ctl up i; cmp $M/i /run/i');
    expect(stderr).toContain('/dev/mapper/ia has the id of a leg of i, but not its data');
  });

  it('is copied whole when the operator makes it a leg', async () => {
    const { stdout } = await sh(
      `ctl leg replace i $M/ia $M/ia; blockdev --flushbufs $M/ia; cmp $M/ia /run/i`,
    );
    expect(stdout).toContain('gets a full resync');
  });
});
