#!/bin/sh
# Makes a lab machine a Debian server on which dmlog is installed, before systemd boots it.
# $1: the unpacked storage packages. $2: the repository. $3: the host's directory of disks.
# $4: the directory of dmlog's programs.
set -eu
units=/usr/lib/systemd/system
packaging=$2/packaging

cp -a --remove-destination "$1/." /
mkdir -p /run/disks /data /etc/dmlog
mount -t hostfs -o "$3" none /run/disks
modprobe -a sd_mod tcm_loop target_core_file configfs
mount -t configfs none /sys/kernel/config
# The target's port, to which disks are plugged.
port=/sys/kernel/config/target/loopback/naa.5001405000000001/tpgt_1
mkdir -p $port
echo naa.5001405000000002 >$port/nexus

# dmlog, where its Debian package puts it.
for program in singled clusterd dmlogctl; do
  printf '#!/usr/bin/node\nrequire("%s")\n' "$4/$program.cjs" >/usr/bin/$program
done
chmod 755 /usr/bin/singled /usr/bin/clusterd /usr/bin/dmlogctl
[ -e /usr/bin/node ] || ln -s "$(command -v node)" /usr/bin/node
cp "$packaging"/systemd/*.service "$packaging"/systemd/*.slice "$packaging"/systemd/*.timer "$packaging"/systemd/*.path $units/
cp "$packaging"/udev/*.rules /usr/lib/udev/rules.d/
cp -r "$packaging/systemd/system-generators" /usr/lib/systemd/

# Nothing of the host is started. systemd must not take the machine for the container that the tests run in.
rm -rf /.dockerenv /run/.containerenv /etc/systemd/system/* /etc/dmlog/* /etc/crypttab
: >/etc/fstab
echo >/proc/sys/kernel/hotplug
cd /etc/systemd/system
mkdir sysinit.target.wants service.d
ln -s $units/singled.service sysinit.target.wants/
printf '[Unit]\nRequires=basic.target\nAfter=basic.target\n' >lab.target
# A busy host needs longer than any machine.
printf '[Service]\nTimeoutStartSec=infinity\nWatchdogSec=0\n' >service.d/lab.conf
mkdir -p ../system.conf.d
printf '[Manager]\nDefaultDeviceTimeoutSec=400\n' >../system.conf.d/lab.conf
# No shell on the console.
printf '[Unit]\nDefaultDependencies=no\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n' >emergency.service
# These cost seconds and have nothing to do with disks. An empty file masks a unit.
for unit in firstboot binfmt repart sysusers random-seed update-utmp machine-id-commit pcrphase pcrphase-sysinit \
  tmpfiles-setup tmpfiles-setup-dev journal-flush sysctl; do
  : >systemd-$unit.service
done
for unit in timers.target dbus.socket kmod-static-nodes.service dev-hugepages.mount dev-mqueue.mount \
  sys-kernel-debug.mount sys-kernel-tracing.mount sys-fs-fuse-connections.mount; do
  : >$unit
done
# Only block devices are announced to udev at the boot.
mkdir systemd-udev-trigger.service.d
printf '[Service]\nExecStart=\nExecStart=udevadm trigger --action=add --subsystem-match=block\n' >systemd-udev-trigger.service.d/lab.conf
