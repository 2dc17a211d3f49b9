//@ expect: real
// The main thread is cancelled while it waits; the others go on.
#include <pthread.h>
#include <semaphore.h>

pthread_t first;
sem_t never;
int shared;

static void *work(void *arg) {
    shared = 1; // RACE!(a)
    pthread_cancel(first);
    pthread_join(first, 0);
    return arg;
}

int main(void) {
    sem_init(&never, 0, 0);
    first = pthread_self();
    pthread_t t;
    pthread_create(&t, 0, work, 0);
    shared = 2; // RACE!(a)
    sem_wait(&never);
    return 1;
}
