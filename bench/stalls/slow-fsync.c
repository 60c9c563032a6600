// Preloaded into servers (LD_PRELOAD). While the symbolic link $QUOIN_BENCH_DELAYS/PID exists, each sync of that process first waits
// for as many milliseconds as the link's target says.
#define _GNU_SOURCE
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int sync_slowly(long call, int descriptor) {
  char path[PATH_MAX], target[16] = {0};
  snprintf(path, sizeof path, "%s/%d", getenv("QUOIN_BENCH_DELAYS"), getpid());
  if (readlink(path, target, sizeof target - 1) > 0) {
    long delay_ms = atol(target);
    struct timespec left = {delay_ms / 1000, delay_ms % 1000 * 1000000};
    while (nanosleep(&left, &left) != 0) continue;
  }
  return syscall(call, descriptor);
}

int fsync(int descriptor) { return sync_slowly(SYS_fsync, descriptor); }
int fdatasync(int descriptor) { return sync_slowly(SYS_fdatasync, descriptor); }
