// The argument chooses a use of an annotated lock.
#include <pthread.h>
#include <sanitizer/tsan_interface.h>
#include <stdlib.h>
#include <string.h>

#define WRITE 0
#define READ __tsan_mutex_read_lock

static long word, *lock = &word;

static void take(unsigned flags, int times) {
    __tsan_mutex_pre_lock(lock, flags);
    __tsan_mutex_post_lock(lock, flags, times);
}

static int give(unsigned flags) {
    int times = __tsan_mutex_pre_unlock(lock, flags);
    __tsan_mutex_post_unlock(lock, flags);
    return times;
}

static void *takes(void *unused) { return take(WRITE, 0), give(WRITE), unused; }
static void *gives(void *unused) { return give(WRITE), unused; }
static void *reads(void *unused) { return take(READ, 0), give(READ), unused; }

static void in_thread(void *(*function)(void *)) {
    pthread_t thread;
    pthread_create(&thread, NULL, function, NULL);
    pthread_join(thread, NULL);
}

static void correct(void) {
    take(READ, 0), in_thread(reads), give(READ);
    // A condition variable's wait unlocks all levels at once, and restores them.
    take(WRITE, 0), take(WRITE, 0);
    take(__tsan_mutex_recursive_lock, give(__tsan_mutex_recursive_unlock));
    give(WRITE), give(WRITE);
    take(__tsan_mutex_try_lock | __tsan_mutex_try_lock_failed, 0), in_thread(takes);
    __tsan_check_no_mutexes_held();
    // A static lock outlives its destructor.
    __tsan_mutex_create(lock, __tsan_mutex_linker_init);
    take(WRITE, 0), __tsan_mutex_destroy(lock, 0), give(WRITE);
    // A new lock in reused memory has no owner.
    lock = calloc(1, 8), take(WRITE, 0), free(lock);
    lock = malloc(8), in_thread(takes);
}

int main(int argc, char **argv) {
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    const char *use = argv[1];
    __tsan_mutex_create(lock, 0);
    if (!strcmp(use, "correct")) correct();
    if (!strcmp(use, "double-lock")) take(WRITE, 0), in_thread(takes), give(WRITE);
    if (!strcmp(use, "read-lock")) take(WRITE, 0), in_thread(reads), give(WRITE);
    if (!strcmp(use, "unlocked")) give(WRITE);
    if (!strcmp(use, "by-another")) take(WRITE, 0), in_thread(gives);
    if (!strcmp(use, "read-unlock")) take(WRITE, 0), give(READ);
    if (!strcmp(use, "write-unlock")) take(READ, 0), give(WRITE);
    if (!strcmp(use, "destroy")) take(WRITE, 0), __tsan_mutex_destroy(lock, 0);
    if (!strcmp(use, "context")) pthread_mutex_lock(&mutex), __tsan_check_no_mutexes_held();
}
