import {
  chmodSync,
  copyFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { repositoryFacts } from './complete.js';
import { debianChangelog, MAINTAINER } from './deb-changelog.js';
import { REPOSITORY, readManifest } from './packages.js';
import { must } from './run.js';

/** Where the packages stand. Not in /usr/lib/node_modules: that is npm's, and the administrator's. */
const LIBRARY = 'usr/lib/dmlog/node_modules';
/** Where Pacemaker looks for `ocf:dmlog:…`. */
const RESOURCE_AGENTS = 'usr/lib/ocf/resource.d/dmlog';
/** Debian's names of architectures, by `process.arch`. */
const ARCHITECTURES: Readonly<Record<string, string>> = { x64: 'amd64', arm64: 'arm64' };

export interface DebInit {
  /** A node_modules folder in which the public packages and what they need are installed. */
  readonly nodeModules: string;
  /** An empty folder to work in; the package is written into it. */
  readonly directory: string;
  /** By `process.arch`; default: this machine's. */
  readonly arch?: string;
}

/** The programs: whatever public packages are there that have a `bin`. */
function programsIn(nodeModules: string): { name: string; path: string }[] {
  const scope = join(nodeModules, '@dmlog');
  return readdirSync(scope).flatMap((folder) =>
    Object.entries(readManifest(join(scope, folder)).bin ?? {}).map(([name, path]) => ({
      name,
      path: join('@dmlog', folder, path),
    })),
  );
}

/** What a daemon does not need at run time, and binaries for other machines. */
function prune(library: string, arch: string): void {
  for (const entry of readdirSync(library, { recursive: true, encoding: 'utf8' })) {
    const foreign = /(^|\/)prebuilds\/([^/]+)$/.exec(entry)?.[2];
    const other = foreign !== undefined && foreign !== 'manifest.json' && !foreign.includes(`linux-${arch}`);
    if (other || entry.endsWith('.map') || basename(entry) === '.package-lock.json')
      rmSync(join(library, entry), { recursive: true, force: true });
  }
}

function control(version: string, architecture: string, installedKiB: number): string {
  return `Package: dmlog
Version: ${version}
Architecture: ${architecture}
Maintainer: ${MAINTAINER}
Installed-Size: ${installedKiB}
Depends: nodejs (>= 20.19), dmsetup
Recommends: udev, kpartx
Suggests: corosync, libcpg4, libquorum5, pacemaker, pacemaker-cli-utils
Section: admin
Priority: optional
Description: dirty logs of device-mapper mirrors in userspace
 The daemons singled (one machine) and clusterd (a cluster on shared storage),
 which tell the kernel's mirror target which regions may differ between its
 legs, and dmlogctl to look after them. No unit is enabled or started by the
 installation.
`;
}

const RUNTIME_DIRECTORY = '/run/dmlog';
/** Of the daemons; dpkg keeps what an administrator has changed there. */
const CONFIGURATION = 'etc/dmlog';
const DAEMONS = ['singled', 'clusterd'];

const configuration = (
  daemon: string,
) => `# ${daemon} reads this file when it starts, and at \`systemctl reload ${daemon}\`.
# Every key with its default: /usr/share/doc/dmlog/examples/${daemon}.toml
`;

/** Before the administrator's own, by number. */
const SYSCTLS = '50-dmlog.conf';

/**
 * Whoever runs goes on: a new version takes the place of the old one while requests wait in the open socket.
 * No daemon is started that did not run. The legs of mirrors that are declared already are hidden at once.
 */
const POSTINST = `#!/bin/sh
set -e
if [ "$1" = configure ] && [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  /lib/systemd/systemd-sysctl ${SYSCTLS} || true
  systemctl start dmlog-hide.path dmlog-hide.service || true
  if [ -n "$2" ]; then
    for unit in singled.service clusterd.service; do
      if systemctl is-active --quiet "$unit"; then systemctl reload "$unit" || true; fi
    done
  fi
fi
`;
/** A daemon that serves is not stopped by a removal: its mirrors would wait. It says so instead. */
const PRERM = `#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
  for unit in singled.service clusterd.service; do
    if systemctl is-active --quiet "$unit"; then
      echo "dmlog: $unit is active: stop it first (its mirrors wait until a daemon answers again)" >&2
      exit 1
    fi
  done
  systemctl --quiet stop dmlog-monitor.service dmlog-hide.path || true
  systemctl --quiet disable singled.service clusterd.service || true
fi
`;
/**
 * What logs in use have in the runtime directory stays: without it the next daemon would copy their mirrors. It goes with
 * the boot.
 */
const POSTRM = `#!/bin/sh
set -e
if [ "$1" = remove ] && [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
fi
if [ "$1" = purge ]; then
  rm -f /etc/udev/rules.d/63-zz-dmlog-saved.rules /run/udev/rules.d/63-zz-dmlog-pending.rules
  ls ${RUNTIME_DIRECTORY}/state/*.log >/dev/null 2>&1 || rm -rf ${RUNTIME_DIRECTORY}
fi
`;

/** Man page and completions come from the program itself. */
async function addManuals(
  root: string,
  library: string,
  program: { name: string; path: string },
): Promise<void> {
  const { name } = program;
  const say = (...args: string[]) =>
    must(process.execPath, [join(library, program.path), ...args], { cwd: root });
  const files: [path: string, text: string][] = [
    [`usr/share/bash-completion/completions/${name}`, await say('completion', 'bash')],
    [`usr/share/zsh/vendor-completions/_${name}`, await say('completion', 'zsh')],
    [`usr/share/fish/vendor_completions.d/${name}.fish`, await say('completion', 'fish')],
    [`usr/share/man/man8/${name}.8`, await say('man')],
  ];
  for (const [path, text] of files) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  await must('gzip', ['-9n', join(root, `usr/share/man/man8/${name}.8`)], { cwd: root });
}

function installUnits(root: string): void {
  const from = join(REPOSITORY, 'packaging', 'systemd');
  const to = join(root, 'usr/lib/systemd/system');
  mkdirSync(to, { recursive: true });
  for (const unit of readdirSync(from).filter((name) => /\.(service|slice|timer|path)$/.test(name)))
    copyFileSync(join(from, unit), join(to, unit));
  cpSync(join(from, GENERATORS), join(root, 'usr/lib/systemd', GENERATORS), { recursive: true });
  for (const unit of REFERENCE_UNITS)
    cpSync(join(from, REFERENCE_DROP_IN), join(to, `${unit}.d`), { recursive: true });
}

/** The reference daemon's unit has one of these names; its drop-in is ours, as it is about us. */
const REFERENCE_UNITS = ['cmirrord.service', 'lvm2-cmirrord.service'];
const REFERENCE_DROP_IN = 'cmirrord.service.d';
/** Has the mirrors of /etc/dmlog/mirrors.d made at boot. */
const GENERATORS = 'system-generators';

/** The rules that hide legs, and the hook that copies them into the initrd. */
function installUdevRules(root: string): void {
  const from = join(REPOSITORY, 'packaging');
  cpSync(join(from, 'udev'), join(root, 'usr/lib/udev/rules.d'), { recursive: true });
  cpSync(join(from, 'initramfs-tools'), join(root, 'usr/share/initramfs-tools/hooks'), { recursive: true });
}

/** Settings of the kernel that a daemon in the I/O path relies on. */
function installSysctls(root: string): void {
  const to = join(root, 'usr/lib/sysctl.d');
  mkdirSync(to, { recursive: true });
  copyFileSync(join(REPOSITORY, 'packaging', 'sysctl.d', 'dmlog.conf'), join(to, SYSCTLS));
}

/** Alerts lead to the installed runbook, and to the repository's where that has a public address. */
async function linkRunbooks(alerts: string): Promise<void> {
  const { address } = await repositoryFacts();
  const installed = '/usr/share/doc/dmlog';
  const pages = address === null ? `file://${installed}` : `${address}/blob/HEAD/docs`;
  const links = `$1runbook: ${installed}/$2\n$1runbook_url: ${pages}/$2`;
  writeFileSync(alerts, readFileSync(alerts, 'utf8').replace(/^( +)runbook: docs\/(\S+)/gm, links));
}

/** Builds the Debian package; returns its path. Needs `dpkg-deb`, no network and no rights. */
export async function buildDeb({ nodeModules, directory, arch = process.arch }: DebInit): Promise<string> {
  const architecture = ARCHITECTURES[arch];
  if (architecture === undefined) throw new Error(`no Debian package is made for ${arch}`);
  const root = join(directory, 'root');
  const library = join(root, LIBRARY);
  mkdirSync(library, { recursive: true });
  cpSync(nodeModules, library, { recursive: true, filter: (path) => basename(path) !== '.bin' });
  prune(library, arch);
  mkdirSync(join(root, 'usr/bin'), { recursive: true });
  for (const { name, path } of programsIn(library)) {
    chmodSync(join(library, path), 0o755);
    symlinkSync(join('..', LIBRARY.slice('usr/'.length), path), join(root, 'usr/bin', name));
    await addManuals(root, library, { name, path });
  }
  installUnits(root);
  installUdevRules(root);
  installSysctls(root);
  cpSync(join(REPOSITORY, 'packaging', 'ocf'), join(root, RESOURCE_AGENTS), { recursive: true });
  const documents = join(root, 'usr/share/doc/dmlog');
  cpSync(join(REPOSITORY, 'docs'), documents, { recursive: true });
  await linkRunbooks(join(documents, 'monitoring/alerts.yml'));
  copyFileSync(join(REPOSITORY, 'LICENSE'), join(documents, 'copyright'));
  mkdirSync(join(documents, 'examples'));
  mkdirSync(join(root, CONFIGURATION), { recursive: true });
  for (const daemon of DAEMONS) {
    const example = join(REPOSITORY, 'apps', daemon, 'example', `${daemon}.toml`);
    copyFileSync(example, join(documents, 'examples', `${daemon}.toml`));
    writeFileSync(join(root, CONFIGURATION, `${daemon}.toml`), configuration(daemon));
  }
  // For corosync's unit, which is not ours: the administrator of a cluster puts them in their places.
  for (const entry of readdirSync(join(REPOSITORY, 'packaging', 'systemd'), { withFileTypes: true })) {
    const { name } = entry;
    if (entry.isDirectory() && name !== REFERENCE_DROP_IN && name !== GENERATORS)
      cpSync(join(REPOSITORY, 'packaging', 'systemd', name), join(documents, 'examples', 'systemd', name), {
        recursive: true,
      });
  }
  const { version } = readManifest(join(library, '@dmlog', 'singled'));
  writeFileSync(join(documents, 'changelog'), debianChangelog());
  await must('gzip', ['-9n', join(documents, 'changelog')], { cwd: root });
  const used = await must('du', ['-sk', '--apparent-size', root], { cwd: directory });
  mkdirSync(join(root, 'DEBIAN'));
  const scripts = { postinst: POSTINST, prerm: PRERM, postrm: POSTRM };
  for (const [name, text] of Object.entries(scripts))
    writeFileSync(join(root, 'DEBIAN', name), text, { mode: 0o755 });
  writeFileSync(join(root, 'DEBIAN', 'triggers'), 'activate-noawait update-initramfs\n');
  const kept = DAEMONS.map((daemon) => `/${CONFIGURATION}/${daemon}.toml\n`);
  writeFileSync(join(root, 'DEBIAN', 'conffiles'), kept.join(''));
  writeFileSync(join(root, 'DEBIAN', 'control'), control(version, architecture, Number.parseInt(used, 10)));
  // The umask of the building user must not matter to those who install the package.
  await must('chmod', ['-R', 'u=rwX,go=rX', root], { cwd: directory });
  const output = join(directory, `dmlog_${version}_${architecture}.deb`);
  await must('dpkg-deb', ['--root-owner-group', '-Zxz', '-z1', '--build', root, output], { cwd: directory });
  return output;
}
