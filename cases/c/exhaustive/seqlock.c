//@ expect: order
// A sequence lock over relaxed atomics, with a reader that retries. Its acquire fence is missing.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

static atomic_uint version;
static atomic_int width, height;

static void *resize(void *unused) {
    for (int size = 1; size <= 2; size++) {
        atomic_fetch_add(&version, 1);
        atomic_thread_fence(memory_order_release);
        atomic_store_explicit(&width, size, memory_order_relaxed);
        atomic_store_explicit(&height, size, memory_order_relaxed);
        atomic_fetch_add(&version, 1);
    }
    return NULL;
}

int main(void) {
    pthread_t writer;
    pthread_create(&writer, NULL, resize, NULL);
    unsigned before;
    int w, h;
    do {
        while ((before = atomic_load(&version)) % 2) {}
        w = atomic_load_explicit(&width, memory_order_relaxed);
        h = atomic_load_explicit(&height, memory_order_relaxed);
    } while (atomic_load(&version) != before);
    assert(w == h);
    pthread_join(writer, NULL);
}
