#!/usr/bin/perl
# First process of a lab machine. Replaces the host's tree by a private copy-on-write view of it, loads modules and obeys the host on the serial line.
# It makes the system calls itself: each program that a guest starts costs it a tenth of a second.
#
# boot.env, in the directory that host and guest share: NAME=VALUE, each ended by NUL. What does not begin with LAB_ is for the environment of commands.
# LAB_BOOT_MODULES and LAB_MODULES have a line "path parameters" for each module.
#
# The host sends lines, one verb each:
#   run <id>              run <id>.cmd of the shared directory with <id>.in (if any), <id>.out and <id>.err as its streams
#   ask <id>              send <id>.in to the unix socket that <id>.cmd names; its first line of answer goes to <id>.out
#   init <id>             process 1 becomes <id>.cmd; the agent goes on beside it
#   kill <signal> <pid>   a negative pid means the whole process group
#   off                   flush and power off
# It is answered "ready" once, "pid <id> <pid>" when a command has begun, "exit <id> <status>" when it has ended.
#
# Every failure of the boot ends in fail(): the reason goes to the console and the kernel stops, so that the host reports it at once.
use strict;
use warnings;

my %CALLS = (
  amd64 => {rt_sigprocmask => 14, setsid => 112, pivot_root => 155, sync => 162, mount => 165, umount2 => 166, signalfd4 => 289, finit_module => 313},
  arm64 => {rt_sigprocmask => 135, setsid => 157, pivot_root => 41, sync => 81, mount => 40, umount2 => 39, signalfd4 => 74, finit_module => 273},
);
my %CALL;
my ($MS_SYNCHRONOUS, $MS_BIND, $MNT_DETACH) = (16, 4096, 2);
my $SIGCHLD_ALONE = pack 'Q', 1 << (17 - 1);

sub fail {
  print STDERR "dmlog-lab: boot failed: @_\n";
  exit 1; # What the host recognises: the kernel panics.
}

# The kernel takes numbers as they are, and addresses of texts.
sub call {
  my ($name, @arguments) = @_;
  return syscall($CALL{$name}, @arguments) >= 0;
}

sub mount {
  my ($what, $where, $type, $flags, $data) = (@_, 0, '');
  return call('mount', "$what", "$where", "$type", $flags + 0, "$data");
}

sub must_mount { mount(@_) or fail("cannot mount $_[0] on $_[1]: $!") }

sub make { for my $directory (@_) { my $path = ''; for (split m{/}, $directory) { $path .= "$_/"; mkdir $path } } }

sub slurp {
  my ($path) = @_;
  open my $file, '<', $path or fail("cannot read $path: $!");
  local $/;
  return scalar <$file>;
}

sub put {
  my ($path, $text) = @_;
  open my $file, '>', $path or return 0;
  print $file $text;
  return close $file;
}

sub load {
  for (split /\n/, $_[0]) {
    my ($path, $parameters) = split ' ', $_, 2;
    open my $module, '<', $path or fail("cannot read $path: $!");
    call('finit_module', fileno $module, ($parameters // '') . '', 0) or fail("cannot load $path: $!");
  }
}

# struct ifreq: name, flags. IFF_UP and IFF_RUNNING.
sub loopback_up {
  socket my $socket, 2, 2, 0 or fail("socket: $!");
  my $request = pack 'a16 s x22', 'lo', 0x41;
  ioctl $socket, 0x8914, $request or fail("cannot bring lo up: $!");
}

umask 022;
# The kernel passes on the words of its command line that it does not know.
my $share = $ENV{dmlog_share};
my %boot = map { split /=/, $_, 2 } split /\0/, slurp("$share/boot.env");
%CALL = %{ $CALLS{ $boot{LAB_ARCHITECTURE} } };
must_mount('proc', '/proc', 'proc');
must_mount('sysfs', '/sys', 'sysfs');
load($boot{LAB_BOOT_MODULES});

# The host's tree below, a tmpfs above: what the guest writes stays in the guest and ends with it.
must_mount('tmpfs', '/run', 'tmpfs', 0, 'mode=0755');
make('/run/upper', '/run/work', '/run/root');
must_mount('overlay', '/run/root', 'overlay', 0, 'lowerdir=/,upperdir=/run/upper,workdir=/run/work');
chdir '/run/root' or fail("cannot enter the overlay: $!");
must_mount('proc', 'proc', 'proc');
must_mount('sysfs', 'sys', 'sysfs');
must_mount('devtmpfs', 'dev', 'devtmpfs');
must_mount('tmpfs', 'run', 'tmpfs', 0, 'mode=0755');
make('dev/shm', 'dev/pts', 'run/lab', 'run/lock', 'run/tmp', 'mnt');
mount('devpts', 'dev/pts', 'devpts');
must_mount('tmpfs', 'dev/shm', 'tmpfs', 0, 'mode=1777');
# /tmp stays in the overlay, private as everything else: the repository itself may be a checkout below it.
chmod 01777, 'run/tmp';
if (defined $boot{LAB_HOST}) {
  # initrd.sh has mounted the host's directory of all machines there.
  make('run/host');
  must_mount($boot{LAB_HOST}, 'run/host', '', $MS_BIND);
  must_mount($share, 'run/lab', '', $MS_BIND);
  # Debian's kernel has its file systems as modules, and asks for them.
  put('/proc/sys/kernel/modprobe', grep { -e } map { "$_/modprobe" } split /:/, $boot{LAB_PATH});
} else {
  # Without sync, what a guest wrote here would wait in its page cache and be lost when the machine is killed.
  must_mount('none', 'run/lab', 'hostfs', $MS_SYNCHRONOUS, $share);
}
chomp(my $release = slurp('/proc/sys/kernel/osrelease'));
make("lib/modules/$release");
mount($boot{LAB_MODULE_TREE}, "lib/modules/$release", '', $MS_BIND);
put('/proc/sys/kernel/hostname', $boot{LAB_NAME}) or fail("cannot set the name: $!");
loopback_up();
load($boot{LAB_MODULES});
call('pivot_root', '.', 'mnt') or fail("cannot change the root: $!");
chroot '.' or fail("cannot enter the new root: $!");
chdir '/';
call('umount2', '/mnt', $MNT_DETACH);
open STDIN, '<', '/dev/console';
open STDOUT, '>', '/dev/console';
open STDERR, '>', '/dev/console';

# Read and written, so that the line is never hung up between two commands.
open my $line, '+<', $boot{LAB_LINE} or fail("cannot open the serial line: $!");
# struct termios as after cfmakeraw(3): bytes as they come, one at a time.
my $termios = "\0" x 64;
ioctl $line, 0x5401, $termios or fail("cannot read the line's settings: $!");
my ($control) = (unpack 'L4', $termios)[2];
substr $termios, 0, 17 + 7, pack('L4 C C7', 0, 0, $control, 0, 0, 3, 28, 127, 21, 4, 0, 1);
ioctl $line, 0x5402, $termios or fail("cannot set the line's settings: $!");

# There is no udev here: libdevmapper makes the nodes itself.
%ENV = (
  (map { $_ => $boot{$_} } grep { !/^LAB_/ } keys %boot),
  PATH => $boot{LAB_PATH}, HOME => '/root', TERM => 'dumb', LANG => 'C', TMPDIR => '/run/tmp', DM_DISABLE_UDEV => 1,
);

# Children that end are read of, like the line: a signal could come just before a wait for the other.
call('rt_sigprocmask', 0, $SIGCHLD_ALONE, 0, 8);
my $ended_fd = syscall($CALL{signalfd4}, -1, $SIGCHLD_ALONE, 8, 0);
open my $ended, '<&=', $ended_fd or fail("cannot wait for children: $!");
my %commands; # ids by pid

sub say_line { syswrite $line, "@_\n" }

# Becomes a command: a session, hence a process group, of its own, so that a signal to the group ends all that it has started.
sub become {
  my ($id, $input, $output, $errors) = @_;
  call('rt_sigprocmask', 1, $SIGCHLD_ALONE, 0, 8);
  open STDIN, '<', $input;
  open STDOUT, '>', $output;
  open STDERR, '>', $errors;
  # Plain words for these programs need no shell, which would take as long to start as they do.
  exec split ' ', $1 if slurp("/run/lab/$id.cmd") =~ m{\A((?:dmsetup|systemctl|cat|dd)(?: [\w/=.,:-]+)*)\n\z};
  exec '/bin/sh', "/run/lab/$id.cmd";
}

sub run {
  my ($id) = @_;
  my $base = "/run/lab/$id";
  my $pid = fork // return say_line('exit', $id, 126);
  if ($pid == 0) {
    call('setsid');
    become($id, -e "$base.in" ? "$base.in" : '/dev/null', "$base.out", "$base.err");
    exit 127;
  }
  $commands{$pid} = $id;
  say_line('pid', $id, $pid);
}

my %questions; # by id: the socket, and what it has answered so far

# Without another process: scenarios ask daemons all the time.
sub ask {
  my ($id) = @_;
  chomp(my $path = slurp("/run/lab/$id.cmd"));
  my ($AF_UNIX, $NONBLOCKING_STREAM, $MSG_NOSIGNAL) = (1, 2049, 0x4000);
  my $socket;
  if (socket($socket, $AF_UNIX, $NONBLOCKING_STREAM, 0) && connect($socket, pack 'S Z108', $AF_UNIX, $path) && send($socket, slurp("/run/lab/$id.in"), $MSG_NOSIGNAL)) {
    $questions{$id} = {socket => $socket, answer => ''};
    return;
  }
  put("/run/lab/$id.err", "$path: $!");
  say_line('exit', $id, 1);
}

sub hear {
  my ($id) = @_;
  my $question = $questions{$id};
  my $count = sysread $question->{socket}, $question->{answer}, 65536, length $question->{answer};
  return if $count && $question->{answer} !~ /\n$/;
  put("/run/lab/$id.out", $question->{answer});
  delete $questions{$id};
  say_line('exit', $id, $count ? 0 : 1);
}

# Orphans that process 1 inherits are reaped, too.
sub reap {
  sysread $ended, my $news, 128;
  while ((my $pid = waitpid -1, 1) > 0) {
    my $id = delete $commands{$pid} // next;
    say_line('exit', $id, $? & 127 ? 128 + ($? & 127) : $? >> 8);
  }
}

sub obey {
  my ($verb, $first, $second) = split ' ', $_[0];
  if ($verb eq 'run') { run($first) }
  elsif ($verb eq 'ask') { ask($first) }
  elsif ($verb eq 'kill') { kill $first, $second }
  elsif ($verb eq 'off') {
    call('sync');
    # The kernel's own way to power off: `halt` is not installed everywhere.
    put('/proc/sysrq-trigger', 'o');
  } elsif ($verb eq 'init') {
    # Commands that run now are children of process 1: nobody hears of their end.
    my $agent = fork // return;
    if ($agent != 0) {
      say_line('pid', $first, $$);
      become($first, '/dev/console', '/dev/console', '/dev/console');
    }
    call('setsid');
    %commands = ();
    # A service manager that kills everybody at the end of a shutdown spares who is called so.
    $0 = '@agent';
  }
}

say_line('ready');
my $rest = '';
for (;;) {
  my $wanted = '';
  vec($wanted, fileno $_, 1) = 1 for $line, $ended, map { $_->{socket} } values %questions;
  next if select($wanted, undef, undef, undef) < 0;
  reap() if vec $wanted, fileno $ended, 1;
  hear($_) for grep { vec $wanted, fileno $questions{$_}{socket}, 1 } keys %questions;
  next if !vec $wanted, fileno $line, 1;
  sysread $line, $rest, 4096, length $rest;
  obey($1) while $rest =~ s/^(.*)\n//;
}
