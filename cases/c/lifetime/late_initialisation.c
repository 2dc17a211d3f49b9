//@ expect: real
// A mutex and a condition variable are initialised when the thread that uses them is under way already.
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

pthread_mutex_t lock;
pthread_cond_t changed;
atomic_int ready;

static void *user(void *arg) {
    while (!atomic_load_explicit(&ready, memory_order_relaxed))
        sched_yield();
    pthread_mutex_lock(&lock); // RACE!(lock)
    pthread_mutex_unlock(&lock);
    pthread_cond_signal(&changed); // RACE!(changed)
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, user, 0);
    pthread_mutex_init(&lock, 0); // RACE!(lock)
    pthread_cond_init(&changed, 0); // RACE!(changed)
    atomic_store_explicit(&ready, 1, memory_order_relaxed);
    return pthread_join(t, 0);
}
