//@ expect: real
//@ levels: O1 O2 without optimisation the address goes through a local variable first
// The zeros of calloc are written like any others, and a relaxed store does not order them.
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdlib.h>

int *_Atomic table;
int seen;

static void *reader(void *arg) {
    int *entries;
    while (!(entries = atomic_load_explicit(&table, memory_order_relaxed)))
        sched_yield();
    seen = entries[3]; // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, reader, 0);
    atomic_store_explicit(&table, calloc(4, sizeof(int)), memory_order_relaxed); // RACE!(a)
    return pthread_join(t, 0);
}
