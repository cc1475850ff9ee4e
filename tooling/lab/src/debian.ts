import type { DebianSystem } from './engine.js';
import { LabError } from './errors.js';
import { hostScript } from './host-command.js';

/** What every Debian has, and what the README asks for besides. */
const PACKAGES =
  'base-files bash dash coreutils diffutils findutils grep gzip sed tar dpkg perl-base libc-bin util-linux mount kmod e2fsprogs dmsetup nodejs';

/** Defines `own`: options for an apt in `./apt` that needs no rights, and uses the host's mirror. */
const OWN_APT = `
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  mkdir -p apt/{lists,archives}/partial apt/none
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $SUITE main" >apt/sources.list
  touch apt/status
  own=(-q -o Dir::State="$PWD/apt" -o Dir::State::status="$PWD/apt/status" -o Dir::Cache="$PWD/apt"
    -o Dir::Cache::pkgcache=packages.bin -o Dir::Etc::SourceList="$PWD/apt/sources.list"
    -o Dir::Etc::SourceParts="$PWD/apt/none" -o APT::Architecture=$ARCH -o APT::Architectures=$ARCH)
  apt-get "\${own[@]}" update --error-on=any`;

/**
 * Unpacks a small Debian into `directory/root`. The packages of the kernel and of busybox are left in
 * `directory`.
 */
export function unpackDebian(system: DebianSystem, kernel: string, directory: string): Promise<void> {
  const script = `
    mkdir -p root/usr/{bin,sbin,lib} root/var/lib/dpkg/{info,updates}
    apt-get "\${own[@]}" install --yes --download-only --no-install-recommends ${PACKAGES}
    apt-get "\${own[@]}" download busybox-static $(apt-cache "\${own[@]}" depends ${kernel} | sed -n 's/.*Depends: linux-image/linux-image/p')
    for package in apt/archives/*.deb; do
      dpkg-deb --fsys-tarfile "$package" | tar -xC root --keep-directory-symlink
      { echo 'Status: install ok installed'; dpkg-deb --field "$package"; echo; } >>root/var/lib/dpkg/status
    done
    mkdir -p root/mnt
    echo root:x:0:0::/root:/bin/bash >root/etc/passwd
    echo root:x:0: >root/etc/group`;
  return withOwnApt(system, script, directory);
}

/** Unpacks these packages of another Debian into `directory`, without what they depend on. */
export function unpackFrom(
  system: DebianSystem,
  packages: readonly string[],
  directory: string,
): Promise<void> {
  const script = `
    apt-get "\${own[@]}" download ${packages.join(' ')}
    for package in *.deb; do dpkg -x "$package" .; done
    rm *.deb`;
  return withOwnApt(system, script, directory);
}

async function withOwnApt({ suite, architecture }: DebianSystem, script: string, directory: string) {
  await hostScript(
    `unpack Debian ${suite} for ${architecture}`,
    `${OWN_APT}${script}\nrm -r apt`,
    directory,
    {
      SUITE: suite,
      ARCH: architecture,
    },
  ).catch((cause: Error) => {
    throw new LabError('ERR_LAB_DOWNLOAD', cause.message, { cause });
  });
}
