//@ expect: none
//@ flags: -fsanitize=thread
// Annotations behind __has_feature(thread_sanitizer) are compiled in.
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>

#if defined(__has_feature)
#if __has_feature(thread_sanitizer)
#include <sanitizer/tsan_interface.h>
#define GIVE(address) __tsan_release(address)
#define TAKE(address) __tsan_acquire(address)
#endif
#endif
#ifndef GIVE
#define GIVE(address)
#define TAKE(address)
#endif

static atomic_int full;
static int letter;

// This mailbox is for x86-64 only, where a compiler barrier keeps the stores, and the loads, in order.
static void *post(void *unused) {
    letter = 42;
    GIVE(&full);
    atomic_signal_fence(memory_order_seq_cst);
    atomic_store_explicit(&full, 1, memory_order_relaxed);
    return unused;
}

int main(void) {
    pthread_t sender;
    pthread_create(&sender, NULL, post, NULL);
    while (!atomic_load_explicit(&full, memory_order_relaxed))
        sched_yield();
    atomic_signal_fence(memory_order_seq_cst);
    TAKE(&full);
    int received = letter;
    pthread_join(sender, NULL);
    return received != 42;
}
