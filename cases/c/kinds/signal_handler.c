//@ expect: real
//@ stages: hunt scan
// A handler writes what the program uses.
#include <pthread.h>
#include <signal.h>
int value;

static void handler(int n) {
    value = n; // RACE!(a)
}

static void *signalled(void *arg) {
    raise(SIGUSR1);
    return arg;
}

int main(void) {
    pthread_t t;
    signal(SIGUSR1, handler);
    pthread_create(&t, 0, signalled, 0);
    value++; // RACE!(a)
    return pthread_join(t, 0);
}
