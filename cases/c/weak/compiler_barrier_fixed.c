//@ expect: none
// Fences as code for x86-64 writes them: `mfence`, and a locked instruction on the stack.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
static atomic_int x, y;
static int saw_x, saw_y;

static void *left(void *unused) {
    atomic_store_explicit(&x, 1, memory_order_relaxed);
    __asm__ volatile("mfence" ::: "memory");
    saw_y = atomic_load_explicit(&y, memory_order_relaxed);
    return unused;
}

static void right(void) {
    atomic_store_explicit(&y, 1, memory_order_relaxed);
    __asm__ volatile("lock; addl $0, (%%rsp)" ::: "memory", "cc");
    saw_x = atomic_load_explicit(&x, memory_order_relaxed);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, left, 0);
    right();
    pthread_join(t, 0);
    assert(saw_x || saw_y);
}
