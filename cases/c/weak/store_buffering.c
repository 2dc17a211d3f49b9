//@ expect: order
// Each thread sets its flag and reads the other one. Both may read 0, also on x86-64.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int x, y;
static int saw_x, saw_y;

static void *left(void *unused) {
    atomic_store_explicit(&x, 1, memory_order_release);
    saw_y = atomic_load_explicit(&y, memory_order_acquire);
    return unused;
}

static void right(void) {
    atomic_store_explicit(&y, 1, memory_order_release);
    saw_x = atomic_load_explicit(&x, memory_order_acquire);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, left, 0);
    right();
    pthread_join(t, 0);
    assert(saw_x || saw_y);
}
