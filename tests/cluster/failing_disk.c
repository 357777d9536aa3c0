/* Preloaded into a dev cluster: while the file DISK_FAULTS/NODE.fail or NODE.hang exists, each sync in that node's directory fails or hangs. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int has_fault(int fd, const char *fault) {
  char link[64], path[4096] = {0}, flag[8192];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  char *node = readlink(link, path, sizeof path - 1) > 0 ? strstr(path, "/cluster/") : NULL;
  if (!node) return 0;
  node += strlen("/cluster/");
  snprintf(flag, sizeof flag, "%s/%.*s.%s", getenv("DISK_FAULTS"), (int)strcspn(node, "/"), node, fault);
  return access(flag, F_OK) == 0;
}

static int sync_with(const char *name, int fd) {
  while (has_fault(fd, "hang")) usleep(20000);
  if (has_fault(fd, "fail")) {
    errno = EIO;
    return -1;
  }
  return ((int (*)(int))dlsym(RTLD_NEXT, name))(fd);
}

int fsync(int fd) { return sync_with("fsync", fd); }
int fdatasync(int fd) { return sync_with("fdatasync", fd); }
