//@ expect: none
// The slow side of an asymmetric barrier calls `membarrier`.
#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <linux/membarrier.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_int reading, updating;
static int saw_reader, saw_updater;

static void *fast(void *unused) {
    atomic_store_explicit(&reading, 1, memory_order_relaxed);
    atomic_signal_fence(memory_order_seq_cst);
    saw_updater = atomic_load_explicit(&updating, memory_order_relaxed);
    return unused;
}

static void slow(void) {
    atomic_store_explicit(&updating, 1, memory_order_relaxed);
    syscall(SYS_membarrier, MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED, 0, 0);
    syscall(SYS_membarrier, MEMBARRIER_CMD_PRIVATE_EXPEDITED, 0, 0);
    saw_reader = atomic_load_explicit(&reading, memory_order_relaxed);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, fast, 0);
    slow();
    pthread_join(t, 0);
    assert(saw_reader || saw_updater);
}
