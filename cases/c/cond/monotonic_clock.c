//@ expect: none
// A time limit on the variable's own clock. Where that is noted in the variable differs between builds of glibc.
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <time.h>

pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
pthread_cond_t changed;
int done;

static void *worker(void *arg) {
    pthread_mutex_lock(&lock);
    done = 1;
    pthread_cond_signal(&changed);
    pthread_mutex_unlock(&lock);
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_condattr_t kind;
    struct timespec until;
    pthread_condattr_init(&kind);
    pthread_condattr_setclock(&kind, CLOCK_MONOTONIC);
    pthread_cond_init(&changed, &kind);
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += 60;
    pthread_create(&t, 0, worker, 0);
    pthread_mutex_lock(&lock);
    while (!done)
        assert(pthread_cond_timedwait(&changed, &lock, &until) != ETIMEDOUT);
    pthread_mutex_unlock(&lock);
    return pthread_join(t, 0);
}
