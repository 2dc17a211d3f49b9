// Preloaded into deadheat: counts its writes to the store, and at one of them kills it or fills its disk.
//   FAULT=kill AT=N     SIGKILL in the middle of write N
//   FAULT=full AT=N     write N and all later ones fail with ENOSPC
//   FAULT=brief AT=N    only write N fails
// Without FAULT, the number of writes goes to the file `writes`.
#define _GNU_SOURCE
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static char fault;
static long at, writes;
static pid_t tool;

__attribute__((constructor)) static void begin(void) {
    fault = getenv("FAULT") ? *getenv("FAULT") : 0;
    at = fault ? atol(getenv("AT")) : 0;
    tool = getpid();
    unsetenv("LD_PRELOAD");
}

__attribute__((destructor)) static void end(void) {
    FILE *file = !fault && getpid() == tool ? fopen("writes", "w") : NULL;
    if (file) {
        fprintf(file, "%ld", writes);
        fclose(file);
    }
}

static int is_in_store(int descriptor) {
    char link[32], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    return readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/.deadheat/");
}

static ssize_t faulty(long call, int descriptor, const void *bytes, size_t size, off64_t offset) {
    if (getpid() == tool && is_in_store(descriptor)) {
        long number = __atomic_add_fetch(&writes, 1, __ATOMIC_RELAXED);
        if (fault == 'k' && number == at) {
            syscall(call, descriptor, bytes, size / 2, offset);
            kill(tool, SIGKILL);
        }
        if ((fault == 'f' && number >= at) || (fault == 'b' && number == at)) {
            errno = ENOSPC;
            return -1;
        }
    }
    return syscall(call, descriptor, bytes, size, offset);
}

ssize_t write(int descriptor, const void *bytes, size_t size) {
    return faulty(SYS_write, descriptor, bytes, size, 0);
}

ssize_t pwrite(int descriptor, const void *bytes, size_t size, off_t offset) {
    return faulty(SYS_pwrite64, descriptor, bytes, size, offset);
}

ssize_t pwrite64(int descriptor, const void *bytes, size_t size, off64_t offset) {
    return faulty(SYS_pwrite64, descriptor, bytes, size, offset);
}
