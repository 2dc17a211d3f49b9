// The process id decides how much each thread does. The ids must also work in system calls.
#define _GNU_SOURCE
#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static atomic_int handled, steps;
int total;

static void handle(int signal, siginfo_t *info, void *context) { atomic_fetch_add_explicit(&handled, info->si_pid == getpid(), memory_order_relaxed); }

static void *work(void *unused) {
    cpu_set_t set;
    unsigned seed = getpid();
    for (int left = rand_r(&seed) % 997; left >= 0; left--) atomic_fetch_add_explicit(&steps, 1, memory_order_relaxed);
    assert(sched_getaffinity(gettid(), sizeof set, &set) == 0);
    assert(syscall(SYS_tgkill, getpid(), syscall(SYS_gettid), SIGUSR1) == 0);
    total++;
    return unused;
}

int main(void) {
    pthread_t first, second;
    sigaction(SIGUSR1, &(struct sigaction){.sa_sigaction = handle, .sa_flags = SA_SIGINFO}, NULL);
    assert(getpid() == gettid() && kill(getpid(), 0) == 0);
    pthread_create(&first, NULL, work, NULL);
    pthread_create(&second, NULL, work, NULL);
    pthread_join(first, NULL);
    pthread_join(second, NULL);
    assert(handled == 2);
}
