//@ expect: none
// With sequential consistency, one of two threads sees the flag of the other.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int x, y;
static int saw_x, saw_y;

static void *left(void *unused) {
    atomic_store_explicit(&x, 1, memory_order_seq_cst);
    saw_y = atomic_load_explicit(&y, memory_order_seq_cst);
    return unused;
}

static void right(void) {
    atomic_store_explicit(&y, 1, memory_order_seq_cst);
    saw_x = atomic_load_explicit(&x, memory_order_seq_cst);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, left, 0);
    right();
    pthread_join(t, 0);
    assert(saw_x || saw_y);
}
