//@ expect: none
// EAGAIN tells the waiter that the word has changed, so it acquires the store.
#define _GNU_SOURCE
#include <errno.h>
#include <linux/futex.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_int done; // goes from 0 to 1, once
int result;

static void await_done(void) {
    while (!atomic_load_explicit(&done, memory_order_acquire))
        if (syscall(SYS_futex, &done, FUTEX_WAIT_PRIVATE, 0, NULL, NULL, 0) < 0 && errno == EAGAIN)
            return; // the kernel saw a 1
}

static void *compute(void *unused) {
    result = 6 * 7;
    atomic_store_explicit(&done, 1, memory_order_release);
    syscall(SYS_futex, &done, FUTEX_WAKE_PRIVATE, 1, NULL, NULL, 0);
    return NULL;
}

int main(void) {
    pthread_t t;
    pthread_create(&t, NULL, compute, NULL);
    await_done();
    int seen = result;
    pthread_join(t, NULL);
    return seen != 42;
}
