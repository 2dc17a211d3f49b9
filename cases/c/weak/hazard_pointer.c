//@ expect: order
// No fence stands between publishing a hazard pointer and validating it.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int alive[2] = {1, 1};
static _Atomic(atomic_int *) current = &alive[0], hazard;

static void *replace(void *unused) {
    atomic_int *old = atomic_exchange_explicit(&current, &alive[1], memory_order_acq_rel);
    atomic_thread_fence(memory_order_seq_cst);
    if (atomic_load_explicit(&hazard, memory_order_acquire) != old) atomic_store(old, 0);
    return unused;
}

static void use(void) {
    atomic_int *node = atomic_load_explicit(&current, memory_order_acquire);
    atomic_store_explicit(&hazard, node, memory_order_release);
    if (node == atomic_load_explicit(&current, memory_order_acquire)) assert(atomic_load(node));
    atomic_store_explicit(&hazard, 0, memory_order_release);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, replace, 0);
    use();
    pthread_join(t, 0);
}
