//@ expect: order
// A seq_cst check of the version does not keep earlier relaxed loads before it. The total order differs from the order of execution.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

static atomic_uint version;
static atomic_int width = 2, height = 2;

static void *resize(void *unused) {
    atomic_fetch_add(&version, 1);
    // a release fence belongs here
    atomic_store_explicit(&width, 5, memory_order_relaxed);
    atomic_store_explicit(&height, 5, memory_order_relaxed);
    atomic_fetch_add(&version, 1);
    return NULL;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, NULL, resize, NULL);
    unsigned before = atomic_load(&version);
    int w = atomic_load_explicit(&width, memory_order_relaxed);
    int h = atomic_load_explicit(&height, memory_order_relaxed);
    // an acquire fence belongs here
    unsigned after = atomic_load(&version);
    if (before == after && before % 2 == 0) assert(w == h);
    pthread_join(t, NULL);
}
