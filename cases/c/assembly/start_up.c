//@ expect: real
// A relaxed flag publishes data, after assembly that touches no shared memory.
#include <cpuid.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>

int sample;
static atomic_int published;

static unsigned long start_up(void) {
    unsigned a, b, c, d;
    unsigned long ticks;
    unsigned char dummy = 0;
    __cpuid(0, a, b, c, d);
    __asm__ volatile("rdtsc; shl $32, %%rdx; or %%rdx, %0" : "=a"(ticks) : : "rdx", "memory");
    __asm__ volatile("lock; notb %0" : "+m"(dummy) : : "memory"); // a fence
    __asm__ volatile("prefetcht0 (%0)" : : "r"(&sample));
    return a;
}

static void *measure(void *unused) {
    sample = 7; // RACE!(a)
    // The bug: the store must be a release, and the load an acquire.
    atomic_store_explicit(&published, 1, memory_order_relaxed);
    return unused;
}

int main(void) {
    if (start_up() == 0)
        return 2;
    pthread_t sensor;
    pthread_create(&sensor, NULL, measure, NULL);
    while (!atomic_load_explicit(&published, memory_order_relaxed))
        sched_yield();
    printf("%d\n", sample); // RACE!(a)
    pthread_join(sensor, NULL);
    return 0;
}
