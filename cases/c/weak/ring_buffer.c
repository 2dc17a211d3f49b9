//@ expect: order
// The tail of a ring buffer is published relaxed, so the consumer reads an old slot.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int slots[2], head, tail;

static void *produce(void *unused) {
    for (int i = 0; i < 4; i++) {
        while (i - atomic_load_explicit(&head, memory_order_acquire) == 2) {}
        atomic_store_explicit(&slots[i % 2], i + 1, memory_order_relaxed);
        atomic_store_explicit(&tail, i + 1, memory_order_relaxed);
    }
    return unused;
}

static void consume(int i) {
    while (atomic_load_explicit(&tail, memory_order_acquire) <= i) {}
    assert(atomic_load_explicit(&slots[i % 2], memory_order_relaxed) == i + 1);
    atomic_store_explicit(&head, i + 1, memory_order_release);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, produce, 0);
    for (int i = 0; i < 4; i++) consume(i);
    pthread_join(t, 0);
}
