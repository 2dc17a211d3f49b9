// This library is preloaded into every process of a test command or a private build. It notes the uninstrumented programs
// that start threads, and it replaces a compiler that a build names by its path.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <threads.h>
#include <unistd.h>

// Only programs with deadheat's runtime define this function.
extern void dh_register_module(void) __attribute__((weak));

// AddressSanitizer would refuse to start after another library.
const char *__asan_default_options(void) { return "verify_asan_link_order=0"; }

// Appends the path of the executable and a NUL to a file of the recording.
static void note_threads(void) {
    static atomic_flag is_noted;
    if (dh_register_module || atomic_flag_test_and_set(&is_noted)) return;
    const char *recording = getenv("DEADHEAT_COMMAND");
    char path[PATH_MAX];
    if (!recording || snprintf(path, sizeof path, "%s/threaded", recording) >= (int)sizeof path) return;
    int log = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
    if (log < 0) return;
    ssize_t length = readlink("/proc/self/exe", path, sizeof path - 1);
    if (length > 0) {
        path[length] = 0;
        length = write(log, path, length + 1);
    }
    close(log);
}

// deadheat's runtime intercepts dlsym, and would take this look-up for a program that bypasses it.
static void *next_definition(const char *name) {
    void *found = dh_register_module ? dlvsym(RTLD_NEXT, name, "GLIBC_2.34") : NULL;
    return found ? found : dlsym(RTLD_NEXT, name);
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*start)(void *), void *argument) {
    note_threads();
    static __typeof__(pthread_create) *_Atomic next;
    if (!next) next = next_definition("pthread_create");
    return next(thread, attributes, start, argument);
}

int thrd_create(thrd_t *thread, thrd_start_t start, void *argument) {
    note_threads();
    static __typeof__(thrd_create) *_Atomic next;
    if (!next) next = next_definition("thrd_create");
    return next(thread, start, argument);
}

// The name of deadheat's driver for a compiler of this machine, or null for any other program.
static const char *driver_for(const char *name) {
    if (fnmatch("?(x86_64-?(*-)linux-?(gnu-))@(cc|gcc|clang)?(-+([0-9.]))", name, FNM_EXTMATCH) == 0) return "deadheat-cc";
    if (fnmatch("?(x86_64-?(*-)linux-?(gnu-))@(c|g|clang)[+][+]?(-+([0-9.]))", name, FNM_EXTMATCH) == 0) return "deadheat-c++";
    return NULL;
}

__attribute__((constructor)) static void replace_compiler(int count, char **arguments) {
    const char *drivers = getenv("DEADHEAT_DRIVERS");
    if (!drivers || count < 1) return;
    char path[PATH_MAX];
    ssize_t length = readlink("/proc/self/exe", path, sizeof path - 1);
    if (length <= 0) return;
    path[length] = 0;
    // deadheat's own programs need the real compiler. So do the tools of a build, whose CC_FOR_BUILD is spelt with "/./".
    const char *file = strrchr(path, '/'), *name = strrchr(arguments[0], '/');
    const char *driver = driver_for(name ? name + 1 : arguments[0]);
    if ((file && strcmp(file, "/deadheat") == 0) || (driver && strstr(arguments[0], "/./"))) {
        unsetenv("DEADHEAT_DRIVERS");
    } else if (driver && snprintf(path, sizeof path, "%s/%s", drivers, driver) < (int)sizeof path) {
        char *original = arguments[0];
        arguments[0] = path;
        execv(path, arguments);
        arguments[0] = original;
    }
}
