//@ expect: real
// dup2 gives a number another file, and nothing orders that with its closing: opening a device does not.
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <unistd.h>

int log_file;
atomic_int replaced;

static void *closer(void *arg) {
    while (!atomic_load_explicit(&replaced, memory_order_relaxed))
        sched_yield();
    open("/dev/urandom", O_RDONLY);
    close(log_file); // RACE!(a)
    return arg;
}

int main(void) {
    pthread_t t;
    log_file = open("/dev/null", O_WRONLY);
    pthread_create(&t, 0, closer, 0);
    dup2(1, log_file); // RACE!(a)
    atomic_store_explicit(&replaced, 1, memory_order_relaxed);
    return pthread_join(t, 0);
}
