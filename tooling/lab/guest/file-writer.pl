#!/usr/bin/perl
# Writes the files 0 to FILES - 1 of a new directory in turn, and then overwrites them in place, until SIGTERM.
# Write number n (from 0) fills the file n % FILES with LINES lines of 64 bytes, which name the directory and n.
# Prints n when fsync has returned. A call that fails ends it with a status other than 0.
#
#   file-writer.pl DIRECTORY FILES LINES
#
# It frees no blocks: fsck.gfs2 reports those that a dead node was about to free.
use strict;
use warnings;
use Fcntl;
use IO::Handle;

my ($directory, $files, $lines) = @ARGV;
my $ended = 0;
$SIG{TERM} = sub { $ended = 1 };
STDOUT->autoflush(1);

sub make_durable {
  my ($path) = @_;
  sysopen my $handle, $path, O_RDONLY or die "cannot open $path: $!";
  $handle->sync or die "cannot sync $path: $!";
}

mkdir $directory or die "cannot make $directory: $!";
make_durable("$directory/..");
for (my $number = 0; !$ended; $number++) {
  my $path = "$directory/" . $number % $files;
  my $text = sprintf("%-63s\n", "$directory $number") x $lines;
  sysopen my $file, $path, O_WRONLY | O_CREAT or die "cannot open $path: $!";
  (syswrite($file, $text) // 0) == length $text or die "cannot write $path: $!";
  $file->sync or die "cannot sync $path: $!";
  close $file or die "cannot close $path: $!";
  make_durable($directory) if $number < $files;
  print "$number\n";
}
