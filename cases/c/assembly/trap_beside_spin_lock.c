//@ expect: real
// A spin lock without acquire, beside a breakpoint instruction that never runs.
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

// The assertion macros of doctest and Catch2 expand to the same instruction.
#define CHECK(condition) do { if (!(condition)) __asm__("int $3\n" : :); } while (0)

static atomic_int busy;
static long total;

static void *deposit(void *amount) {
    // The bug: taking the lock needs memory_order_acquire.
    while (atomic_exchange_explicit(&busy, 1, memory_order_relaxed))
        ;
    total += (long)amount; // RACE!(a)
    atomic_store_explicit(&busy, 0, memory_order_release);
    return NULL;
}

int main(void) {
    pthread_t first, second;
    pthread_create(&first, NULL, deposit, (void *)3);
    pthread_create(&second, NULL, deposit, (void *)4);
    pthread_join(first, NULL);
    pthread_join(second, NULL);
    CHECK(total == 7);
    printf("%ld\n", total);
    return 0;
}
