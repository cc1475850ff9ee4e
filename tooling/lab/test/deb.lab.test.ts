import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { startDaemon } from '../src/daemon.js';
import { type DebianSystem, disk, type Machine, mirrorTable, regionsThatDiffer } from '../src/index.js';
import type { DaemonStatus } from '../src/singled.js';
import { followReadme } from './pages.js';
import { useLab } from './support.js';

const lab = useLab();
const BUILD = fileURLToPath(new URL('../../packed/dist/deb-cli.js', import.meta.url));
/** Where the package puts the program; /usr/bin/singled leads to a file that loads it. */
const SINGLED = '/usr/lib/dmlog/node_modules/@dmlog/singled/dist/cli.cjs';
const PROGRAMS = ['singled', 'clusterd', 'dmlogctl'];
const REGION_SECTORS = 128;
const REGION_COUNT = 64;

/** Makes, repairs and removes a mirror with the installed libraries, and no dmlogctl. */
const OWN_PROGRAM = `
const { Connection, conditionOf } = require('@dmlog/control');
const { CommandFailure, Mirrors } = require('@dmlog/mirrors');
const [first, second, log, spare] = process.argv.slice(2);
const [mirrors, daemon, watching] = [new Mirrors(), new Connection(), new AbortController()];
(async () => {
  let onPresent, onRemoved;
  const present = new Promise((resolve) => (onPresent = resolve));
  const removed = new Promise((resolve) => (onRemoved = resolve));
  await mirrors.createBare('own', { legs: [first, second], log, force: true });
  await mirrors.wait('own');
  await mirrors.scrub('own', { rate: 'max' });
  require('node:fs').writeFileSync(second, 'damage', { flag: 'rs+' });
  await require('node:assert').rejects(mirrors.scrub('own', { rate: 'max' }), /differ/);
  await mirrors.scrub('own', { rate: 'max', repair: first });
  await mirrors.changeLegs('own', { old: second, new: spare });
  const logs = (await daemon.status()).status.logs.map((one) => [one.dmName, conditionOf(one).text]);
  void daemon.watch(({ event }) => (event === 'removed' ? onRemoved(event) : onPresent()), watching.signal);
  await present;
  await mirrors.remove('own');
  const refusal = await mirrors.up('nowhere').catch((error) => error instanceof CommandFailure && [error.exitCode, error.message]);
  console.log(JSON.stringify({ logs, removal: await removed, refusal }));
  watching.abort();
})();`;

/** Files of ours, wherever a package may put them. */
async function traces(machine: Machine): Promise<string[]> {
  const names = ['*dmlog*', ...PROGRAMS.map((name) => `${name}*`)].map((name) => `-name '${name}'`);
  const { stdout } = await machine.run(`find /etc /opt /run /usr /var -xdev \\( ${names.join(' -o ')} \\)`);
  return stdout.trim().split('\n').sort();
}

let directory: string;
let deb: string;
beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'dmlog-deb-lab-'));
  deb = await build('x64');
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

async function build(arch: string): Promise<string> {
  const { stdout } = await promisify(execFile)(process.execPath, [BUILD, directory, arch], {
    timeout: 400_000,
  });
  return stdout.trim().split('\n').at(-1) ?? '';
}

/** On a Debian that has nothing of this machine: its own kernel, Node and tools. */
async function onDebian13(architecture: DebianSystem['architecture'], file: string): Promise<void> {
  const machine = await lab().boot({
    system: { suite: 'trixie', architecture },
    processors: 2,
    memoryMiB: 1024,
  });
  const install =
    'cat >/tmp/dmlog.deb && dpkg --install /tmp/dmlog.deb >&2 && cat /etc/debian_version && dpkg --print-architecture';
  const system = await machine.run(install, { input: readFileSync(file) });
  expect(system.stdout).toMatch(new RegExp(`^13\\..*\\n${architecture}\\n$`));
  await followReadme(machine);
  await machine.halt();
}

describe('the Debian package', { tags: 'long' }, () => {
  it.for(['amd64', 'arm64'] as const)(
    'does what README.md says, on a plain Debian 13 for %s',
    async (architecture, { skip }) => {
      skip(process.env['DMLOG_FOREIGN'] === undefined, 'DMLOG_FOREIGN=1 runs it in an emulator');
      await onDebian13(architecture, architecture === 'amd64' ? deb : await build(architecture));
    },
  );

  it('is installed in a machine, serves a mirror there, and is removed', async () => {
    const disks = { leg0: disk('4M'), leg1: disk('4M'), log: disk('64K'), spare: disk('4M') };
    disks.leg0.randomize(1);
    // An emulator would search the host's files for minutes.
    const machine = await lab().boot({ disks, processors: 1 });
    // The guest's root is this machine's, with a layer of its own: nothing here changes.
    const before = await traces(machine);
    // The lab may have unpacked dmsetup, and dpkg does not know of that.
    const installed = await machine.run(
      `dpkg --ignore-depends=dmsetup --install ${deb} 2>&1 && readlink -f /usr/bin/singled`,
    );
    expect(installed.stdout).toMatch(/Setting up dmlog/);
    expect(installed.stdout.trim().split('\n').at(-1)).toBe(SINGLED.replace('dist/cli', 'bin/singled'));
    // Programs, manuals, completions and units, as they lie in the machine now.
    const look = await machine.run(`
      set -e
      for program in ${PROGRAMS.join(' ')}; do
        $program --version
        gzip --decompress --stdout /usr/share/man/man8/$program.8.gz | grep --max-count=1 '^\\.TH'
        bash -c ". /usr/share/bash-completion/completions/$program && complete -p $program"
      done
      systemd-analyze verify --man=no /usr/lib/systemd/system/singled.service /usr/lib/systemd/system/clusterd.service 2>&1`);
    const lines = look.stdout.trim().split('\n');
    const found = (pattern: RegExp) => lines.flatMap((line) => pattern.exec(line)?.[1] ?? []);
    expect(found(/^\.TH "?(\w+)"?/).map((name) => name.toLowerCase())).toEqual(PROGRAMS);
    expect(found(/^complete .* (\w+)$/)).toEqual(PROGRAMS);
    expect(found(/^(\d+\.\d+\.\d+)$/)).toHaveLength(PROGRAMS.length);
    // What systemd minds would stand behind.
    expect(lines.slice(3 * PROGRAMS.length).filter((line) => /singled|clusterd|dmlog/.test(line))).toEqual(
      [],
    );
    const initrd = await machine.run(`set -e
      test -e /usr/lib/systemd/system/dmlog-hide.path
      mkdir -p /etc/udev/rules.d; touch /etc/udev/rules.d/63-zz-dmlog-saved.rules
      DESTDIR=/run/initrd /usr/share/initramfs-tools/hooks/dmlog
      find /run/initrd -type f -printf '%P\\n' | sort; rm -r /run/initrd`);
    expect(initrd.stdout).toBe(
      'etc/udev/rules.d/63-zz-dmlog-saved.rules\nusr/lib/udev/rules.d/63-zz-dmlog.rules\n',
    );
    const program = { cli: SINGLED, ready: 'serving dirty logs' };
    const singled = await startDaemon<DaemonStatus>(machine, program, {});
    await machine.dmCreate(
      'm',
      mirrorTable({
        lengthSectors: disks.leg0.sectors,
        log: {
          kind: 'userspace',
          uuid: 'LVM-deb',
          type: 'disk',
          args: [machine.device('log'), REGION_SECTORS],
        },
        legs: [machine.device('leg0'), machine.device('leg1')],
        features: ['handle_errors'],
      }),
    );
    await machine.waitInSync('m');
    const status = JSON.parse((await machine.run('dmlogctl status --json')).stdout) as DaemonStatus;
    expect(status.logs).toMatchObject([
      { uuid: 'LVM-deb', regionCount: REGION_COUNT, inSyncCount: REGION_COUNT },
    ]);
    await machine.dmRemove('m');
    const devices = ['leg0', 'leg1', 'log', 'spare'].map((name) => machine.device(name)).join(' ');
    const own = await machine.run(`NODE_PATH=/usr/lib/dmlog/node_modules node - ${devices}`, {
      input: OWN_PROGRAM,
    });
    expect(JSON.parse(own.stdout)).toEqual({
      logs: [['own', 'ok']],
      removal: 'removed',
      refusal: [66, expect.stringMatching(/^no mirror "nowhere" is declared/)],
    });
    await singled.stop();
    await machine.run('dpkg --purge dmlog && ! command -v singled');
    expect(await traces(machine)).toEqual(before);
    await machine.halt();
    for (const leg of [disks.leg1, disks.spare])
      expect(regionsThatDiffer(disks.leg0, leg, REGION_SECTORS * 512, REGION_COUNT)).toEqual([]);
  });
});
