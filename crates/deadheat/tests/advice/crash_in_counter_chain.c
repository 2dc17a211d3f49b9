// A reader sees `installed` before the pointer, and faults in an atomic load.
#include <pthread.h>
#include <stdatomic.h>

struct gauge { atomic_long value; };
static struct gauge storage;
static struct gauge *_Atomic current;
static atomic_int installed;

static inline long peek(atomic_long *cell) { return atomic_load_explicit(cell, memory_order_relaxed); }

__attribute__((noinline)) static long total(void) {
    if (!atomic_load_explicit(&installed, memory_order_relaxed)) return 0;
    return peek(&atomic_load_explicit(&current, memory_order_relaxed)->value);
}

__attribute__((noinline)) static long scrape(void) { return total() + total(); }
static void *exporter(void *out) { *(long *)out = scrape(); return 0; }

int main(void) {
    pthread_t t;
    long sum;
    pthread_create(&t, 0, exporter, &sum);
    atomic_store_explicit(&current, &storage, memory_order_relaxed);
    atomic_store_explicit(&installed, 1, memory_order_relaxed);
    pthread_join(t, 0);
    return sum != 0;
}
