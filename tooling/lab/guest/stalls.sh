#!/bin/sh
# Prints what a hung command may be waiting for: requests that devices have not ended, and the kernel's stack of
# each task that waits uninterruptibly. It reads only /proc and /sys, so it cannot hang with them.
for counter in /sys/block/*/inflight; do
  read -r reads writes < "$counter"
  [ "$reads $writes" = '0 0' ] || echo "${counter%/inflight}: $reads reads, $writes writes"
done
for task in /proc/[0-9]*/task/*; do
  read -r stat < "$task/stat" || continue
  case ${stat##*) } in
    D*) echo "${stat%)*}): $(sed 's/^[^ ]* //; s/+.*//' "$task/stack" | tr '\n' ' ')" ;;
  esac
done 2> /dev/null
