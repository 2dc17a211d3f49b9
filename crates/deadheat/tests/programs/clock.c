// Preloaded into the tool. It adds the length of the file CLOCK_FILE, in seconds, to the monotonic clock.
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// The programs that the tool starts keep the real clock.
__attribute__((constructor)) static void stay_in_the_tool(void) { unsetenv("LD_PRELOAD"); }

int clock_gettime(clockid_t clock, struct timespec *now) {
    struct stat file;
    int result = syscall(SYS_clock_gettime, clock, now);
    if (result == 0 && clock == CLOCK_MONOTONIC && stat(CLOCK_FILE, &file) == 0)
        now->tv_sec += file.st_size;
    return result;
}
