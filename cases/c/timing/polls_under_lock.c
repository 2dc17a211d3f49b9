//@ expect: timing(20)
// The loop never sleeps, so even the default schedule lets its deadline pass before the worker runs.
#include <assert.h>
#include <pthread.h>
#include <time.h>

static pthread_mutex_t guard = PTHREAD_MUTEX_INITIALIZER;
static int done;

static void *work(void *unused) {
    pthread_mutex_lock(&guard);
    done = 1;
    pthread_mutex_unlock(&guard);
    return unused;
}

static long now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    int seen = 0;
    for (long deadline = now_ms() + 20; !seen && now_ms() < deadline;) {
        pthread_mutex_lock(&guard);
        seen = done;
        pthread_mutex_unlock(&guard);
    }
    assert(seen);
    pthread_join(worker, NULL);
}
