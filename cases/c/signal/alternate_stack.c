//@ expect: none
//@ incomplete: detection-limit
// A handler set with SA_ONSTACK runs on the stack that its thread gave for it, another one within it too, also when a
// third leaves it by siglongjmp; a thread that gave none runs it on its own, and can end in it.
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdlib.h>

static _Thread_local char *given;
static _Thread_local int inside, ran;
static _Thread_local sigjmp_buf back;

static void handler(int signal) {
    char here[100];
    inside += given && here >= given && here < given + 65536;
    ran++;
    if (signal == SIGUSR1)
        raise(SIGUSR2);
    if (signal == SIGHUP)
        siglongjmp(back, 1);
    if (signal == SIGTERM)
        pthread_exit((void *)7);
}

static void *without(void *arg) {
    raise(SIGUSR1);
    if (ran != 2 || inside != 0)
        abort();
    raise(SIGTERM);
    return arg;
}

static void *with(void *arg) {
    given = malloc(65536);
    if (sigaltstack(&(stack_t){.ss_sp = given, .ss_size = 65536}, 0))
        abort();
    raise(SIGUSR1);
    if (!sigsetjmp(back, 1))
        raise(SIGHUP);
    if (ran != 3 || inside != 3)
        abort();
    sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, 0);
    free(given);
    return arg;
}

int main(void) {
    int signals[] = {SIGUSR1, SIGUSR2, SIGHUP, SIGTERM};
    for (int i = 0; i < 4; i++)
        sigaction(signals[i], &(struct sigaction){.sa_handler = handler, .sa_flags = SA_ONSTACK}, 0);
    pthread_t t, u;
    void *end = 0;
    pthread_create(&t, 0, with, 0);
    pthread_create(&u, 0, without, 0);
    pthread_join(t, 0);
    return pthread_join(u, &end) || end != (void *)7;
}
