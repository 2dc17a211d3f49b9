//@ expect: none
// A sequence lock with its two fences.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_uint version, low, high;

static void *writer(void *unused) {
    for (unsigned i = 1; i <= 2; i++) {
        atomic_store_explicit(&version, 2 * i - 1, memory_order_relaxed);
        atomic_thread_fence(memory_order_release);
        atomic_store_explicit(&low, i, memory_order_relaxed);
        atomic_store_explicit(&high, i, memory_order_relaxed);
        atomic_store_explicit(&version, 2 * i, memory_order_release);
    }
    return unused;
}

static void reader(void) {
    unsigned before = atomic_load_explicit(&version, memory_order_acquire);
    unsigned a = atomic_load_explicit(&low, memory_order_relaxed);
    unsigned b = atomic_load_explicit(&high, memory_order_relaxed);
    atomic_thread_fence(memory_order_acquire);
    if (!(before & 1) && before == atomic_load_explicit(&version, memory_order_relaxed)) assert(a == b);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, writer, 0);
    for (int i = 0; i < 3; i++) reader();
    pthread_join(t, 0);
}
