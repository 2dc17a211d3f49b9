//@ expect: none
// The handler of SIGPIPE runs in the thread that writes, before the call returns.
#include <assert.h>
#include <pthread.h>
#include <signal.h>
#include <unistd.h>

static _Thread_local volatile sig_atomic_t has_run;

static void handler(int signal) {
    has_run = signal;
}

static void *writer(void *arg) {
    int ends[2];
    assert(pipe(ends) == 0 && close(ends[0]) == 0);
    assert(write(ends[1], "a", 1) < 0 && has_run == SIGPIPE);
    return arg;
}

int main(void) {
    pthread_t t;
    signal(SIGPIPE, handler);
    pthread_create(&t, 0, writer, 0);
    return pthread_join(t, 0);
}
