import type { DebianSystem } from './engine.js';
import { LabError } from './errors.js';
import { hostScript } from './host-command.js';

/** What every Debian has, and what the README asks for besides. */
const PACKAGES =
  'base-files bash dash coreutils diffutils findutils grep gzip sed tar dpkg perl-base libc-bin util-linux mount kmod e2fsprogs dmsetup nodejs';

/**
 * Unpacks a small Debian into `directory/root`, from the mirror that the host uses, with an apt of its own:
 * no rights are needed, and the host's packages stay as they are. The packages of the kernel and of busybox
 * are left in `directory`.
 */
export async function unpackDebian(
  { suite, architecture }: DebianSystem,
  kernel: string,
  directory: string,
): Promise<void> {
  const script = `
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
    mkdir -p apt/{lists,archives}/partial apt/none root/usr/{bin,sbin,lib} root/var/lib/dpkg/{info,updates}
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $SUITE main" >apt/sources.list
    touch apt/status
    own=(-q -o Dir::State="$PWD/apt" -o Dir::State::status="$PWD/apt/status" -o Dir::Cache="$PWD/apt"
      -o Dir::Cache::pkgcache=packages.bin -o Dir::Etc::SourceList="$PWD/apt/sources.list"
      -o Dir::Etc::SourceParts="$PWD/apt/none" -o APT::Architecture=$ARCH -o APT::Architectures=$ARCH)
    apt-get "\${own[@]}" update --error-on=any
    apt-get "\${own[@]}" install --yes --download-only --no-install-recommends ${PACKAGES}
    apt-get "\${own[@]}" download busybox-static $(apt-cache "\${own[@]}" depends $KERNEL | sed -n 's/.*Depends: linux-image/linux-image/p')
    for package in apt/archives/*.deb; do
      dpkg-deb --fsys-tarfile "$package" | tar -xC root --keep-directory-symlink
      { echo 'Status: install ok installed'; dpkg-deb --field "$package"; echo; } >>root/var/lib/dpkg/status
    done
    mkdir -p root/mnt
    echo root:x:0:0::/root:/bin/bash >root/etc/passwd
    echo root:x:0: >root/etc/group
    rm -r apt`;
  await hostScript(`unpack Debian ${suite} for ${architecture}`, script, directory, {
    SUITE: suite,
    ARCH: architecture,
    KERNEL: kernel,
  }).catch((cause: Error) => {
    throw new LabError('ERR_LAB_DOWNLOAD', cause.message, { cause });
  });
}
