//@ expect: timing(200)
//@ by-chance: only a random schedule starves the worker; the failure must never be called harmful
// Even the default schedule polls the clock while the worker runs. The limit is reached only if the worker gets far less time.
#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <time.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_int is_done;

static long milliseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void *work(void *unused) {
    for (int round = 0; round < 8000; round++) {
        pthread_mutex_lock(&lock);
        pthread_mutex_unlock(&lock);
        if (round % 1000 == 0) sched_yield();
    }
    is_done = 1;
    return unused;
}

int main(void) {
    pthread_t worker;
    long start = milliseconds();
    pthread_create(&worker, 0, work, 0);
    while (!is_done)
        for (int read = 0; read < 400; read++) assert(milliseconds() - start < 200);
    pthread_join(worker, 0);
}
