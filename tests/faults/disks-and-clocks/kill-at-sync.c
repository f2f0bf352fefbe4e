/*
 * Kills its process in place of a sync. Loaded by LD_PRELOAD.
 *
 *   KILL_AT_PATH   a shell pattern for the path of the file or folder that is synced
 *   KILL_SKIPS     if set, that sync is done, and the thread's next one kills
 */
#define _GNU_SOURCE
#include <fnmatch.h>
#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static __thread bool is_due;

static int sync_by(int fd, long number) {
  char link[64], path[PATH_MAX] = {0};
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  bool matches = readlink(link, path, sizeof path - 1) > 0 && fnmatch(getenv("KILL_AT_PATH"), path, 0) == 0;
  if (is_due || (matches && getenv("KILL_SKIPS") == NULL)) kill(getpid(), SIGKILL);
  is_due = matches;
  return (int)syscall(number, fd);
}

__attribute__((visibility("default"))) int fsync(int fd) { return sync_by(fd, SYS_fsync); }
__attribute__((visibility("default"))) int fdatasync(int fd) { return sync_by(fd, SYS_fdatasync); }
