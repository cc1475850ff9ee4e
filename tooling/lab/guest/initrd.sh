#!/busybox sh
# First process of a machine in QEMU: mounts what the host exports, and becomes init.pl.
set -e
for module in /*.ko; do /busybox insmod "$module"; done
/busybox mkdir /new
nine=trans=virtio,version=9p2000.L,msize=512000
/busybox mount -t 9p -o $nine,ro,cache=loose root /new
# Without a cache: host and guest talk by these files. $dmlog_share, of the command line, lies below it.
/busybox mount -t 9p -o $nine,cache=none run /new/mnt
exec /busybox switch_root /new /usr/bin/perl "$dmlog_share/init.pl"
