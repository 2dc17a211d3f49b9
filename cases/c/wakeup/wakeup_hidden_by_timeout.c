//@ expect: lost-wakeup
// The consumer tests the queue, unlocks, and only then waits; the lost wake-up stalls every thread until a 10 s safety timeout
// expires, after which the loop succeeds.
#include <pthread.h>
#include <time.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t filled = PTHREAD_COND_INITIALIZER;
static int results;

static void *worker(void *arg) {
    pthread_mutex_lock(&lock);
    results++;
    pthread_cond_broadcast(&filled);
    pthread_mutex_unlock(&lock);
    return arg;
}

static int has_result(void) {
    pthread_mutex_lock(&lock);
    int has = results > 0;
    pthread_mutex_unlock(&lock);
    return has;
}

int main(void) {
    pthread_t thread;
    pthread_create(&thread, 0, worker, 0);
    while (!has_result()) {
        struct timespec until;
        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_sec += 10;
        pthread_mutex_lock(&lock);
        pthread_cond_timedwait(&filled, &lock, &until);
        pthread_mutex_unlock(&lock);
    }
    pthread_join(thread, 0);
}
