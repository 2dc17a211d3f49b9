// Two threads take two hand-made spin locks in opposite orders.
#include <pthread.h>
#include <stdatomic.h>

static atomic_int first, second;

static void lock(atomic_int *word) {
    while (atomic_exchange_explicit(word, 1, memory_order_acquire)) {}
}

static void both(atomic_int *outer, atomic_int *inner) {
    lock(outer);
    lock(inner);
    atomic_store_explicit(inner, 0, memory_order_release);
    atomic_store_explicit(outer, 0, memory_order_release);
}

static void *reversed(void *unused) {
    both(&second, &first);
    return unused;
}

int main(void) {
    both(&first, &second);
    pthread_t thread;
    pthread_create(&thread, 0, reversed, 0);
    both(&first, &second);
    pthread_join(thread, 0);
}
