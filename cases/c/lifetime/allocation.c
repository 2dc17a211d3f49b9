//@ expect: real
// A zeroed block is published relaxed, so reading it races with its allocation.
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

static _Atomic(int *) published;
int seen;

static void *allocate(void *unused) {
    int *block = calloc(4, sizeof(int)); // RACE!(a)
    atomic_store_explicit(&published, block, memory_order_relaxed);
    return unused;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, allocate, 0);
    int *block;
    while (!(block = atomic_load_explicit(&published, memory_order_relaxed))) {}
    seen = block[1]; // RACE!(a)
    pthread_join(t, 0);
}
