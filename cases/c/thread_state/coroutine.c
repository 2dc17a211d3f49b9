//@ expect: real
// A coroutine begins in one thread and goes on in another. Its own variables go with it; the counter is shared.
#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <ucontext.h>

ucontext_t coroutine, home;
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int steps, counter;

static void body(void) {
    steps++;
    swapcontext(&coroutine, &home);
    pthread_mutex_lock(&lock);
    steps++;
    pthread_mutex_unlock(&lock);
    counter = 1; // RACE!(a)
}

static void *resume(void *arg) {
    swapcontext(&home, &coroutine);
    return arg;
}

int main(void) {
    pthread_t t;
    getcontext(&coroutine);
    coroutine.uc_stack = (stack_t){.ss_sp = malloc(1 << 16), .ss_size = 1 << 16};
    coroutine.uc_link = &home;
    makecontext(&coroutine, body, 0);
    resume(0);
    pthread_create(&t, 0, resume, 0);
    counter = 2; // RACE!(a)
    pthread_join(t, 0);
    assert(steps == 2);
}
