//@ expect: timing(100) order
// A timing assumption does not turn off the runs with stale reads.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

static atomic_int done;

static void *work(void *unused) {
    atomic_store(&done, 1);
    return unused;
}

static atomic_int data, ready;

static void *publish(void *unused) {
    atomic_store_explicit(&data, 1, memory_order_relaxed);
    atomic_store_explicit(&ready, 1, memory_order_relaxed);
    return unused;
}

int main(void) {
    pthread_t worker;
    pthread_create(&worker, NULL, work, NULL);
    usleep(100 * 1000);
    assert(atomic_load(&done));
    pthread_join(worker, NULL);
    pthread_create(&worker, NULL, publish, NULL);
    while (!atomic_load_explicit(&ready, memory_order_relaxed))
        sched_yield();
    assert(atomic_load_explicit(&data, memory_order_relaxed));
    pthread_join(worker, NULL);
}
