//@ expect: real
// A ticket lock with three threads. It is released with a relaxed store.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

static atomic_uint next, serving;
int total;

static void *add(void *unused) {
    unsigned ticket = atomic_fetch_add_explicit(&next, 1, memory_order_relaxed);
    while (atomic_load_explicit(&serving, memory_order_acquire) != ticket) {}
    total++; // RACE!(a)
    atomic_store_explicit(&serving, ticket + 1, memory_order_relaxed);
    return NULL;
}

int main(void) {
    pthread_t threads[2];
    for (int i = 0; i < 2; i++) pthread_create(&threads[i], NULL, add, NULL);
    add(NULL);
    for (int i = 0; i < 2; i++) pthread_join(threads[i], NULL);
    assert(total == 3);
}
