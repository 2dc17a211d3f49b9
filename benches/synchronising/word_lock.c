// Four threads take a lock made of one atomic word, and update a few fields under it.
#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
enum { THREADS = 4, ROUNDS = 500000 };
static atomic_uint word;
static struct { long count, last, sum; } data;
static void lock(void) {
    for (;;) {
        unsigned old = atomic_load_explicit(&word, memory_order_relaxed);
        if (!(old & 1) && atomic_compare_exchange_strong_explicit(&word, &old, old | 1, memory_order_acquire, memory_order_relaxed)) return;
        sched_yield();
    }
}
static void unlock(void) {
    unsigned old = atomic_load_explicit(&word, memory_order_relaxed);
    while (!atomic_compare_exchange_weak_explicit(&word, &old, old & ~1u, memory_order_release, memory_order_relaxed)) {}
}
static void *work(void *id) {
    for (int i = 0; i < ROUNDS; i++) { lock(); data.count++; data.last = (long)id; data.sum += i; unlock(); }
    return 0;
}
int main(void) {
    pthread_t t[THREADS];
    for (long i = 0; i < THREADS; i++) pthread_create(&t[i], 0, work, (void *)i);
    for (int i = 0; i < THREADS; i++) pthread_join(t[i], 0);
    assert(data.count == (long)THREADS * ROUNDS);
}
