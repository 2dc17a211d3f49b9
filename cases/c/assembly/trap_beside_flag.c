//@ expect: real
// A relaxed store publishes data, beside a breakpoint instruction that never runs.
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

static atomic_bool posted;
int parcel_weight;

static void die(void) {
    __asm__ volatile("int3");
    __builtin_abort();
}

static void *sender(void *unused) {
    parcel_weight = 900; // RACE!(a)
    atomic_store_explicit(&posted, 1, memory_order_relaxed); // needs release
    return NULL;
}

int main(void) {
    pthread_t t;
    if (pthread_create(&t, NULL, sender, NULL)) die();
    while (!atomic_load_explicit(&posted, memory_order_acquire)) sched_yield();
    int weight = parcel_weight; // RACE!(a)
    if (pthread_join(t, NULL)) die();
    return weight != 900;
}
