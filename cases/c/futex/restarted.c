//@ expect: none
// A handler with SA_RESTART does not end a futex wait that has no timeout.
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <linux/futex.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_int done;

static void ignore(int signal) { (void)signal; }

static void *await(void *unused) {
    while (!atomic_load(&done))
        assert(syscall(SYS_futex, &done, FUTEX_WAIT_PRIVATE, 0, NULL, NULL, 0) == 0 || errno == EAGAIN);
    return unused;
}

int main(void) {
    sigaction(SIGUSR1, &(struct sigaction){.sa_handler = ignore, .sa_flags = SA_RESTART}, NULL);
    pthread_t waiter;
    pthread_create(&waiter, NULL, await, NULL);
    usleep(1000);
    pthread_kill(waiter, SIGUSR1);
    usleep(1000);
    atomic_store(&done, 1);
    syscall(SYS_futex, &done, FUTEX_WAKE_PRIVATE, 1, NULL, NULL, 0);
    return pthread_join(waiter, NULL);
}
