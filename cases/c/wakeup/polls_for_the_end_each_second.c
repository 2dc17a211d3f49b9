//@ expect: none
// The consumer is told of jobs, but only polls for the end. It may miss the signal of a job that it has already seen.
#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t filled = PTHREAD_COND_INITIALIZER;
static atomic_int is_over;
static int jobs;

static void *consume(void *unused) {
    while (!is_over) {
        struct timespec until;
        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_sec += 1;
        pthread_mutex_lock(&lock);
        if (jobs == 0) pthread_cond_timedwait(&filled, &lock, &until);
        if (jobs > 0) jobs--;
        pthread_mutex_unlock(&lock);
    }
    return unused;
}

int main(void) {
    pthread_t consumer;
    pthread_create(&consumer, NULL, consume, NULL);
    for (int i = 0; i < 2; i++) {
        pthread_mutex_lock(&lock);
        jobs++;
        pthread_cond_signal(&filled);
        pthread_mutex_unlock(&lock);
    }
    is_over = 1;
    pthread_join(consumer, NULL);
}
