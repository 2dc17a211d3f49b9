//@ expect: none
//@ levels: O1 what the calls do is the same at each
// A waiter is moved to another word, woken there by an operation on it, then by its bit and not by another.
#include <assert.h>
#include <linux/futex.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

atomic_int first, second, third, unused;

static long futex(atomic_int *word, int operation, int value, long count, atomic_int *other, int last) {
    return syscall(SYS_futex, word, operation | FUTEX_PRIVATE_FLAG, value, count, other, last);
}

static void *waiter(void *arg) {
    assert(futex(&first, FUTEX_WAIT, 0, 0, 0, 0) == 0 && second == 5);
    assert(futex(&third, FUTEX_WAIT_BITSET, 0, 0, 0, 2) == 0);
    return arg;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, waiter, 0);
    assert(futex(&first, FUTEX_CMP_REQUEUE, 0, 1, &second, 9) == -1);
    while (futex(&first, FUTEX_CMP_REQUEUE, 0, 1, &second, 0) == 0)
        sched_yield();
    assert(futex(&first, FUTEX_WAKE, 1, 0, 0, 0) == 0);
    assert(futex(&unused, FUTEX_WAKE_OP, 1, 1, &second, FUTEX_OP(FUTEX_OP_ADD, 5, FUTEX_OP_CMP_EQ, 0)) == 1);
    do {
        sched_yield();
        assert(futex(&third, FUTEX_WAKE_BITSET, 1, 0, 0, 1) == 0);
    } while (futex(&third, FUTEX_WAKE_BITSET, 1, 0, 0, 2) == 0);
    return pthread_join(t, 0);
}
