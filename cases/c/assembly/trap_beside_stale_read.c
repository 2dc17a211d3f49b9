//@ expect: order
// A failure needs a stale read, beside a breakpoint instruction that never runs.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>

#define CHECK(condition) do { if (!(condition)) __asm__("int $3\n" : :); } while (0)

static atomic_int wants[2];
static int entered[2];

static void *try_to_enter(void *argument) {
    long me = (long)argument;
    // The bug: with release and acquire, both threads may miss the other's store.
    atomic_store_explicit(&wants[me], 1, memory_order_release);
    entered[me] = !atomic_load_explicit(&wants[1 - me], memory_order_acquire);
    return NULL;
}

int main(void) {
    pthread_t threads[2];
    for (long i = 0; i < 2; i++)
        CHECK(pthread_create(&threads[i], NULL, try_to_enter, (void *)i) == 0);
    for (int i = 0; i < 2; i++)
        pthread_join(threads[i], NULL);
    assert(entered[0] + entered[1] < 2);
    return 0;
}
