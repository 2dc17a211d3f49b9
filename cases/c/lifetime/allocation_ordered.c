//@ expect: none
// A zeroed block is published with release and acquire.
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

static _Atomic(int *) published;
int seen;

static void *allocate(void *unused) {
    int *block = calloc(4, sizeof(int));
    atomic_store_explicit(&published, block, memory_order_release);
    return unused;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, allocate, 0);
    int *block;
    while (!(block = atomic_load_explicit(&published, memory_order_acquire))) {}
    seen = block[1];
    pthread_join(t, 0);
}
