//@ expect: none
// glibc exports stat since 2.33, and pthread_gettid_np since 2.42.
#define _GNU_SOURCE
#include <assert.h>
#include <pthread.h>
#include <sys/stat.h>
static void *work(void *unused) {
    struct stat status;
    assert(stat("/", &status) == 0 && S_ISDIR(status.st_mode));
#if __GLIBC_PREREQ(2, 42)
    assert(pthread_gettid_np(pthread_self()) > 0);
#endif
    return 0;
}
int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, work, 0);
    return pthread_join(thread, 0);
}
