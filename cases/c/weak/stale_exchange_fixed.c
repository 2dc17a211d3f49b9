//@ expect: none
//@ verdict: exhaustive
// The flag publishes the state, so the compare-exchange succeeds.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

static atomic_int state, is_open;

static void *claim(void *unused) {
    int ready = 1;
    if (atomic_load_explicit(&is_open, memory_order_acquire))
        assert(atomic_compare_exchange_strong_explicit(&state, &ready, 2, memory_order_acq_rel, memory_order_acquire));
    return 0;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, claim, 0);
    atomic_store_explicit(&state, 1, memory_order_relaxed);
    atomic_store_explicit(&is_open, 1, memory_order_release);
    return pthread_join(t, 0);
}
