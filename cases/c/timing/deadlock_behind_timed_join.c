//@ expect: deadlock
// The deadlock needs a stall of 30 ms, and the test notices it by a join with a time limit.
#define _GNU_SOURCE
#include <assert.h>
#include <pthread.h>
#include <time.h>
#include <unistd.h>

static pthread_mutex_t index_lock = PTHREAD_MUTEX_INITIALIZER, data_lock = PTHREAD_MUTEX_INITIALIZER;

static void *compact(void *unused) {
    usleep(30000);
    pthread_mutex_lock(&data_lock);
    pthread_mutex_lock(&index_lock); // RACE!(a)
    pthread_mutex_unlock(&index_lock);
    pthread_mutex_unlock(&data_lock);
    return unused;
}

static void *insert(void *unused) {
    pthread_mutex_lock(&index_lock);
    pthread_mutex_lock(&data_lock); // RACE!(a)
    pthread_mutex_unlock(&data_lock);
    pthread_mutex_unlock(&index_lock);
    return unused;
}

int main(void) {
    pthread_t compactor, inserter;
    pthread_create(&compactor, NULL, compact, NULL);
    pthread_create(&inserter, NULL, insert, NULL);
    struct timespec limit = {time(NULL) + 10, 0};
    int timed_out = pthread_timedjoin_np(compactor, NULL, &limit);
    assert(!timed_out);
    pthread_join(inserter, NULL);
}
