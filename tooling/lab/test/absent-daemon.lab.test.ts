import { afterEach, beforeAll, expect, it, onTestFailed } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { get, output, POLL, put } from './direct-rig.js';
import { Rig } from './legs-rig.js';
import { useLab } from './support.js';

/** Devices fail and tables change while no daemon runs. */
const lab = useLab();
const disks = { a: disk('4M'), b: disk('4M'), c: disk('1M'), log: disk('1M') };
let rig: Rig;

const sh = (script: string) => output(rig, script);

beforeAll(async () => {
  rig = await Rig.boot(lab(), disks, ['a', 'b', 'log'], { modules: ['dm-flakey'] });
});

afterEach(() => sh('dmsetup remove --retry m'));

async function create(log: string): Promise<void> {
  onTestFailed(() => console.log(rig.singled.process.output().slice(-4000)));
  await sh(`dmsetup create m --table "${rig.table('a', 'b').replace(/4 LVM-m disk \S+ 1024/, log)}"`);
  await rig.becomes('a b in sync');
  await expect.poll(() => rig.isWhole(), POLL).toBe(true);
}

/** The kernel reconnects within 2 s, and so before a daemon with this dmsetup has read the legs' letters. */
const SLOW_DMSETUP = `mkdir -p /run/slow; touch /run/slow/on
cat >/run/slow/dmsetup <<END
#!/bin/sh
if [ -e /run/slow/on ] && [ "\\$1" = status ]; then sleep 3; fi
exec $(command -v dmsetup) "\\$@"
END
chmod +x /run/slow/dmsetup`;
const CORE = '3 m core 1024';
const DISK = '5 m disk /dev/mapper/log 1024 sync';

async function start(env: Record<string, string> = {}): Promise<void> {
  rig.singled = await startSingled(rig.machine, { args: ['--log-level', 'info'], env });
}

it.each([
  ['in memory', CORE, 100],
  ['on a device', DISK, 200],
])('a first leg that fails one fsync is dropped and rebuilt, with the log %s', async (_, log, block) => {
  await create(log);
  await rig.singled.set({ lazyClearMs: 3_600_000 });
  await rig.dropWrites('a');
  await sh(put(block, 'new'));
  await rig.failWrites('a');
  const events = () => sh('dmsetup info -c --noheadings -o events m');
  const before = await events();
  await rig.singled.stop('SIGKILL');
  const fsync = sh('sync /dev/mapper/m');
  await expect.poll(events, POLL).not.toBe(before);
  await rig.heal('a');
  await sh(SLOW_DMSETUP);
  // The kernel asks for the sync count before this write. A full count would erase the leg's letter.
  const write = sh(put(block + 1, 'new'));
  await start({ PATH: `/run/slow:${await sh('echo $PATH')}` });
  await fsync;
  await sh('rm /run/slow/on');
  await write;
  await rig.becomes('b a in sync');
  await expect.poll(() => rig.isWhole(), POLL).toBe(true);
  expect(await sh(`${get(block, 'a')}; ${get(block + 1, 'a')}`)).toBe('new\nnew');
});

it('the core log of a table that was replaced is discarded', async () => {
  await create(CORE);
  await sh('dmsetup table m | dmsetup load m');
  await rig.singled.stop('SIGKILL');
  await sh('dmsetup resume m');
  await start();
  await sh(put(300, 'new'));
  await rig.logBecomes('core');
  await rig.becomes('a b in sync');
});

it('a mirror that loses its state and its log device takes no write until that device works', async () => {
  await create(DISK);
  await sh('dmsetup suspend m && dmsetup resume m');
  await rig.singled.stop('SIGKILL');
  await sh('rm -r /run/dmlog/state');
  await rig.kill('log');
  await start();
  const write = sh(put(400, 'new'));
  await rig.singled.process.waitFor('I/O waits until the device works again', POLL.timeout);
  expect(legsEqual(disks.a, disks.b)).toBe(true);
  await rig.heal('log');
  await write;
  await rig.singled.process.waitFor('table reloaded', POLL.timeout);
  expect(await sh(`${get(400, 'a')}; ${get(400, 'b')}`)).toBe('new\nnew');
});

it('a log device that dies costs no copy, and leaves no nosync in the table', async () => {
  await create(DISK);
  await sh('dmsetup suspend m && dmsetup resume m');
  const sectorsWritten = async () =>
    Number(
      await sh(`awk '{ print $7 }' /sys/dev/block/$(dmsetup info -c --noheadings -o major,minor b)/stat`),
    );
  const before = await sectorsWritten();
  await rig.singled.stop('SIGKILL');
  await rig.kill('log');
  await start();
  await sh(put(500, 'new'));
  await rig.logBecomes('core');
  await rig.becomes('a b in sync');
  expect((await sectorsWritten()) - before).toBe(8);
  expect(await sh('dmsetup table m')).not.toContain('nosync');
});
