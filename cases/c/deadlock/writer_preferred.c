//@ expect: deadlock
//@ levels: O1 what the calls do is the same at each
// Reading twice is fine, but not at a lock that prefers writers: one that waits keeps the second read out.
#define _GNU_SOURCE
#include <pthread.h>
#include <unistd.h>

pthread_rwlock_t lock = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;

static void *writer(void *arg) {
    pthread_rwlock_wrlock(&lock); // RACE!(a)
    pthread_rwlock_unlock(&lock);
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, writer, 0);
    pthread_rwlock_rdlock(&lock);
    pthread_rwlock_rdlock(&lock); // RACE!(a)
    pthread_rwlock_unlock(&lock);
    pthread_rwlock_unlock(&lock);
    return pthread_join(t, 0);
}
