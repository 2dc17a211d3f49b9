//@ expect: none
// A waiter is moved from a word to a lock with priority inheritance, and comes back holding that.
#include <linux/futex.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

atomic_int event, lock;

static void *waiter(void *arg) {
    if (syscall(SYS_futex, &event, FUTEX_WAIT_REQUEUE_PI_PRIVATE, 0, 0, &lock) != 0)
        return 0;
    return (void *)syscall(SYS_futex, &lock, FUTEX_UNLOCK_PI_PRIVATE);
}

int main(void) {
    pthread_t t;
    pthread_create(&t, 0, waiter, 0);
    usleep(1000);
    event = 1;
    syscall(SYS_futex, &event, FUTEX_CMP_REQUEUE_PI_PRIVATE, 1, 99, &lock, 1);
    void *failed;
    pthread_join(t, &failed);
    return failed != 0 || lock != 0;
}
