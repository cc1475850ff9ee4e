/*
 * What programs do to a file system, for a given time in each directory. Prints a line for each, with
 * `<units> <seconds> <read requests>`: the work that was done, the time that it took, and the reads that the
 * disks of the STAT files completed in that time. A workload that is over early begins again.
 *
 *   file-load fill DIRECTORY
 *   file-load WORKLOAD MILLISECONDS STAT STAT DIRECTORY...
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define MIB (1 << 20)
#define LARGE_MIB 64
#define NEW_MIB 32
#define SMALL_FILES 400
#define SMALL_BYTES (32 << 10)
/* What cat and cp read at a time. */
#define READ_BYTES (128 << 10)
#define BLOCK_BYTES 4096
/* dmlogctl's default. */
#define REGION_BYTES (512 << 10)
#define DEPTH 16
#define DISKS 2

static char buffer[MIB] __attribute__((aligned(BLOCK_BYTES)));
/* When the pass that is under way has to end. */
static double deadline;

static long must(long result, const char *what) {
  if (result >= 0) return result;
  perror(what);
  exit(1);
}

static void moved(long result, long bytes, const char *what) {
  if (must(result, what) == bytes) return;
  fprintf(stderr, "%s: %ld bytes of %ld\n", what, result, bytes);
  exit(1);
}

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static int create(const char *name, int chunks, int chunk_bytes) {
  int fd = must(open(name, O_WRONLY | O_CREAT | O_EXCL, 0644), name);
  for (int i = 0; i < chunks; i++) moved(write(fd, buffer, chunk_bytes), chunk_bytes, name);
  return fd;
}

static const char *small_name(int index) {
  static char name[32];
  snprintf(name, sizeof name, "small/%d", index);
  return name;
}

static void fill(void) {
  close(create("large", LARGE_MIB, MIB));
  must(mkdir("small", 0755), "small");
  for (int i = 0; i < SMALL_FILES; i++) close(create(small_name(i), 1, SMALL_BYTES));
  sync();
}

static off_t random_offset(void) { return random() % (LARGE_MIB * (MIB / BLOCK_BYTES)) * BLOCK_BYTES; }

/* Each of these is one pass, and returns its units: MiB, files or requests. */

static double read_large(void) {
  int fd = must(open("large", O_RDONLY), "large");
  long bytes = 0;
  for (; bytes < LARGE_MIB * MIB && now() < deadline; bytes += READ_BYTES)
    moved(read(fd, buffer, READ_BYTES), READ_BYTES, "read");
  close(fd);
  return (double)bytes / MIB;
}

static double read_small(void) {
  int files = 0;
  for (; files < SMALL_FILES && now() < deadline; files++) {
    int fd = must(open(small_name(files), O_RDONLY), "small");
    moved(read(fd, buffer, READ_BYTES), SMALL_BYTES, "read");
    close(fd);
  }
  return files;
}

static double write_new(void) {
  int fd = create("new", NEW_MIB, MIB);
  must(fsync(fd), "fsync");
  close(fd);
  return NEW_MIB;
}

static double one_deep(int writes) {
  int fd = must(open("large", O_RDWR | O_DIRECT), "large");
  long done = 0;
  for (; now() < deadline; done++) {
    if (writes) {
      moved(pwrite(fd, buffer, BLOCK_BYTES, random_offset()), BLOCK_BYTES, "write");
      must(fdatasync(fd), "fdatasync");
    } else {
      moved(pread(fd, buffer, BLOCK_BYTES, random_offset()), BLOCK_BYTES, "read");
    }
  }
  close(fd);
  return done;
}

/* Made before the time runs, and ended by the exit: both take milliseconds. */
static aio_context_t context;

static void submit(int fd, int opcode, long slot) {
  struct iocb request = {.aio_data = slot, .aio_lio_opcode = opcode, .aio_fildes = fd,
                         .aio_buf = (unsigned long)(buffer + slot * BLOCK_BYTES), .aio_nbytes = BLOCK_BYTES,
                         .aio_offset = random_offset()};
  struct iocb *list = &request;
  must(syscall(SYS_io_submit, context, 1, &list), "io_submit");
}

static double deep(int opcode) {
  int fd = must(open("large", O_RDWR | O_DIRECT), "large");
  long submitted = 0, done = 0;
  while (submitted < DEPTH) submit(fd, opcode, submitted++);
  while (done < submitted) {
    struct io_event events[DEPTH];
    long count = must(syscall(SYS_io_getevents, context, 1, DEPTH, events, NULL), "io_getevents");
    int goes_on = now() < deadline;
    for (long i = 0; i < count; i++, done++) {
      if (events[i].res != BLOCK_BYTES) {
        fprintf(stderr, "a request ended with %lld\n", (long long)events[i].res);
        exit(1);
      }
      if (!goes_on) continue;
      submit(fd, opcode, events[i].data);
      submitted++;
    }
  }
  close(fd);
  return done;
}

static double read_random(void) { return one_deep(0); }
static double write_synced(void) { return one_deep(1); }
static double read_deep(void) { return deep(IOCB_CMD_PREAD); }
static double write_deep(void) { return deep(IOCB_CMD_PWRITE); }

static void empty_caches(void) {
  int fd = must(open("/proc/sys/vm/drop_caches", O_WRONLY), "drop_caches");
  moved(write(fd, "3", 1), 1, "drop_caches");
  close(fd);
}

/* As if the program had run for a while. Else the rate would depend on how short the measurement is. */
static void dirty_regions(void) {
  int fd = must(open("large", O_WRONLY), "large");
  for (off_t at = 0; at < LARGE_MIB * MIB; at += REGION_BYTES)
    moved(pwrite(fd, buffer, BLOCK_BYTES, at), BLOCK_BYTES, "write");
  must(fsync(fd), "fsync");
  /* Direct writes would have to drop these pages. */
  posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
  close(fd);
}

static const struct workload {
  const char *name;
  /* Runs before each pass, and is not timed. May be NULL. */
  void (*prepare)(void);
  double (*pass)(void);
} WORKLOADS[] = {
    {"read-large", empty_caches, read_large},
    {"read-small", empty_caches, read_small},
    {"read-random", NULL, read_random},
    {"read-deep", NULL, read_deep},
    {"write-new", NULL, write_new},
    {"write-deep", dirty_regions, write_deep},
    {"write-synced", dirty_regions, write_synced},
};

/* The first field of /sys/block/<disk>/stat. */
static long reads_of(char **paths) {
  long sum = 0;
  for (int i = 0; i < DISKS; i++, paths++) {
    char text[32] = {0};
    int fd = must(open(*paths, O_RDONLY), *paths);
    must(read(fd, text, sizeof text - 1), *paths);
    close(fd);
    sum += atol(text);
  }
  return sum;
}

static void measure(const struct workload *workload, double wanted_seconds, char **stats) {
  double units = 0, seconds = 0;
  long reads = 0;
  int directory = must(open(".", O_RDONLY), ".");
  while (seconds < wanted_seconds) {
    if (workload->prepare != NULL) workload->prepare();
    reads -= reads_of(stats);
    double began = now();
    deadline = began + wanted_seconds - seconds;
    units += workload->pass();
    seconds += now() - began;
    reads += reads_of(stats);
    if (workload->pass == write_new) must(unlink("new"), "new");
    /* Leaves no work to the next measurement. */
    must(syncfs(directory), "syncfs");
  }
  close(directory);
  printf("%f %f %ld\n", units, seconds, reads);
}

int main(int argc, char **argv) {
  if (argc < 3) return 64;
  memset(buffer, 'x', sizeof buffer);
  srandom(getpid());
  if (strcmp(argv[1], "fill") == 0) {
    must(chdir(argv[2]), argv[2]);
    fill();
    return 0;
  }
  must(syscall(SYS_io_setup, DEPTH, &context), "io_setup");
  for (size_t i = 0; argc > 3 + DISKS && i < sizeof WORKLOADS / sizeof *WORKLOADS; i++) {
    if (strcmp(argv[1], WORKLOADS[i].name) != 0) continue;
    for (char **directory = argv + 3 + DISKS; *directory != NULL; directory++) {
      must(chdir(*directory), *directory);
      measure(&WORKLOADS[i], atol(argv[2]) / 1e3, argv + 3);
    }
    return 0;
  }
  return 64;
}
