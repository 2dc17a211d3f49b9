//@ expect: order
// The lock is taken without acquire, so the stores of two writers can take effect in different orders.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

atomic_int busy, latitude, longitude;

static void *move(void *to) {
    while (atomic_exchange_explicit(&busy, 1, memory_order_relaxed))
        ;
    atomic_store_explicit(&latitude, (intptr_t)to, memory_order_relaxed);
    atomic_store_explicit(&longitude, (intptr_t)to, memory_order_relaxed);
    atomic_store_explicit(&busy, 0, memory_order_release);
    return 0;
}

int main(void) {
    pthread_t first, second;
    pthread_create(&first, 0, move, (void *)1);
    pthread_create(&second, 0, move, (void *)2);
    pthread_join(first, 0);
    pthread_join(second, 0);
    assert(latitude == longitude);
    return 0;
}
