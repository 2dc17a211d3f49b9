//@ expect: none
// Peterson's lock with sequential consistency.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int wants[2], turn, counter;

static void *add(void *arg) {
    int me = arg != 0;
    atomic_store_explicit(&wants[me], 1, memory_order_seq_cst);
    atomic_store_explicit(&turn, !me, memory_order_seq_cst);
    while (atomic_load_explicit(&wants[!me], memory_order_seq_cst) && atomic_load_explicit(&turn, memory_order_seq_cst) != me) {}
    atomic_store_explicit(&counter, atomic_load_explicit(&counter, memory_order_relaxed) + 1, memory_order_relaxed);
    atomic_store_explicit(&wants[me], 0, memory_order_release);
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, add, 0);
    add(&t);
    pthread_join(t, 0);
    assert(counter == 2);
}
