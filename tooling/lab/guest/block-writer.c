/*
 * Writes blocks of 4 KiB to a device with O_DIRECT, one after the other. Each block has a text with the
 * writer, the number of the write, and the place. Prints `<number> <milliseconds>` when a write has returned.
 * Ends after `writes` of them (0: never), or at SIGTERM when the one under way has returned, with "end
 * <writes> slowest <milliseconds>". A write that fails ends it with status 1.
 *
 * An endless writer runs at full speed after its start and after each SIGUSR1, for HURRY_MS. Otherwise it rests
 * between writes, or it would take a core from the other machines while its scenario waits for a timer.
 *
 *   block-writer DEVICE NODE FIRST-NUMBER FIRST-BLOCK STEP COUNT SPAN WRITES
 *
 * Write number n (from FIRST-NUMBER) goes to block FIRST-BLOCK + ((n - 1) % COUNT) * STEP % SPAN.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#define BLOCK_BYTES 4096
/* Divides a block: a torn write shows in any sector. */
#define LINE_BYTES 64
#define NICENESS 10
#define HURRY_MS 1500
#define REST_MS 20

static volatile sig_atomic_t ended, hurried = 1;
static char block_bytes[BLOCK_BYTES] __attribute__((aligned(BLOCK_BYTES)));

static void on_term(int signal_number) {
  (void)signal_number;
  ended = 1;
}

static void on_hurry(int signal_number) {
  (void)signal_number;
  hurried = 1;
}

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000L + now.tv_nsec / 1000000L;
}

int main(int argc, char **argv) {
  if (argc != 9) return 64;
  const char *device = argv[1];
  long node = atol(argv[2]), first = atol(argv[3]), first_block = atol(argv[4]), step = atol(argv[5]);
  long count = atol(argv[6]), span = atol(argv[7]), writes = atol(argv[8]), slowest_ms = 0, done = 0;
  long rests_from_ms = 0;
  signal(SIGTERM, on_term);
  signal(SIGUSR1, on_hurry);
  /* The disks of the lab are faster than its processors. Without this the writers would slow the daemons' starts
   * and the commands of a scenario many times over. */
  errno = 0;
  if (nice(NICENESS) == -1 && errno != 0) return 1;
  /* What is measured is the device, not how soon this program gets its own pages back on a machine short
   * of memory. */
  if (mlockall(MCL_CURRENT | MCL_FUTURE) != 0) {
    printf("cannot lock memory: %s\n", strerror(errno));
    return 1;
  }
  int fd = open(device, O_WRONLY | O_DIRECT);
  if (fd < 0) {
    printf("cannot open %s: %s\n", device, strerror(errno));
    return 1;
  }
  for (long number = first; !ended && (writes == 0 || done < writes); number++, done++) {
    long block = first_block + ((number - 1) % count) * step % span;
    char line[LINE_BYTES + 1];
    snprintf(line, sizeof line, "node %ld write %ld block %ld", node, number, block);
    memset(block_bytes, '.', BLOCK_BYTES);
    for (int at = 0; at < BLOCK_BYTES; at += LINE_BYTES) memcpy(block_bytes + at, line, strlen(line));
    long began = now_ms();
    if (pwrite(fd, block_bytes, BLOCK_BYTES, block * (off_t)BLOCK_BYTES) != BLOCK_BYTES) {
      printf("cannot write block %ld: %s\n", block, strerror(errno));
      return 1;
    }
    long took_ms = now_ms() - began;
    if (took_ms > slowest_ms) slowest_ms = took_ms;
    printf("%ld %ld\n", number, took_ms);
    fflush(stdout);
    if (hurried) {
      hurried = 0;
      rests_from_ms = now_ms() + HURRY_MS;
    } else if (writes == 0 && began >= rests_from_ms) {
      usleep(REST_MS * 1000);
    }
  }
  printf("end %ld slowest %ld\n", done, slowest_ms);
  return 0;
}
