//@ expect: none
// A release store and an acquire load publish the message.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int message, ready;

static void *send(void *unused) {
    atomic_store_explicit(&message, 42, memory_order_relaxed);
    atomic_store_explicit(&ready, 1, memory_order_release);
    return unused;
}

static void receive(void) {
    if (atomic_load_explicit(&ready, memory_order_acquire)) assert(atomic_load_explicit(&message, memory_order_relaxed) == 42);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, send, 0);
    receive();
    pthread_join(t, 0);
}
