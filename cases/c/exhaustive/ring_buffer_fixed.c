//@ expect: none
//@ verdict: exhaustive
//@ effort: exhaustive
// A ring buffer for one producer and one consumer.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

enum { SLOTS = 2, ITEMS = 3 };
static int slots[SLOTS];
static atomic_uint head, tail;

static void *produce(void *unused) {
    for (unsigned at = 0; at < ITEMS; at++) {
        while (at - atomic_load_explicit(&head, memory_order_acquire) == SLOTS) {}
        slots[at % SLOTS] = at + 1;
        atomic_store_explicit(&tail, at + 1, memory_order_release);
    }
    return NULL;
}

int main(void) {
    pthread_t producer;
    pthread_create(&producer, NULL, produce, NULL);
    for (unsigned at = 0; at < ITEMS; at++) {
        while (atomic_load_explicit(&tail, memory_order_acquire) == at) {}
        assert(slots[at % SLOTS] == at + 1);
        atomic_store_explicit(&head, at + 1, memory_order_release);
    }
    pthread_join(producer, NULL);
}
