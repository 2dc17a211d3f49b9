//@ expect: real
// Dekker's entry protocol without its fence lets both threads in.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int wants[2];
int counter;

static void *enter(void *arg) {
    int me = arg != 0;
    atomic_store_explicit(&wants[me], 1, memory_order_release);
    if (!atomic_load_explicit(&wants[!me], memory_order_acquire)) counter++; // RACE!(a)
    atomic_store_explicit(&wants[me], 0, memory_order_release);
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, enter, 0);
    enter(&t);
    pthread_join(t, 0);
}
