//@ expect: real
//@ levels: O1 what the calls do is the same at each
// Children by vfork and by clone, beside a thread that races.
#define _GNU_SOURCE
#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

int shared;
char stack[1 << 16];

static void *other(void *arg) {
    shared = 1; // RACE!(a)
    return arg;
}

static int cloned(void *arg) {
    usleep(1000);
    return 4;
}

int main(void) {
    pthread_t t;
    int status;
    pthread_create(&t, 0, other, 0);
    shared = 2; // RACE!(a)
    pid_t child = vfork();
    if (child == 0)
        _exit(3);
    assert(waitpid(child, &status, 0) == child && WEXITSTATUS(status) == 3);
    child = clone(cloned, stack + sizeof stack, SIGCHLD, 0);
    assert(waitpid(child, &status, 0) == child && WEXITSTATUS(status) == 4);
    return pthread_join(t, 0);
}
