//@ expect: none
// A work-stealing deque with its fences.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int top, bottom = 2, taken[2];

static int claim(int index) { return atomic_compare_exchange_strong(&top, &index, index + 1); }

static void *steal(void *unused) {
    for (int i = 0; i < 2; i++) {
        int first = atomic_load_explicit(&top, memory_order_acquire);
        atomic_thread_fence(memory_order_seq_cst);
        if (first < atomic_load_explicit(&bottom, memory_order_acquire) && claim(first)) taken[first]++;
    }
    return unused;
}

static void take(void) {
    int last = atomic_load_explicit(&bottom, memory_order_relaxed) - 1;
    atomic_store_explicit(&bottom, last, memory_order_relaxed);
    atomic_thread_fence(memory_order_seq_cst);
    int first = atomic_load_explicit(&top, memory_order_relaxed);
    if (first < last || (first == last && claim(first))) taken[last]++;
    if (first >= last) atomic_store_explicit(&bottom, last + 1, memory_order_relaxed);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, steal, 0);
    take();
    pthread_join(t, 0);
    assert(taken[0] <= 1 && taken[1] <= 1);
}
